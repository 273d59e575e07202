// Arithmetic with `long double`, for Swift's `LongDouble`.
#include "CSystem.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

typedef union {
    apus_long_double bits;
    long double number;
} both;

_Static_assert(sizeof(long double) <= sizeof(apus_long_double), "a long double needs more than 16 bytes");

static long double unpack(apus_long_double bits) { return (both){.bits = bits}.number; }

static apus_long_double pack(long double number) {
    both result = {.bits = {0, 0}};
    result.number = number;
    return result.bits;
}

apus_long_double apus_long_double_of(double number) { return pack(number); }

apus_long_double apus_long_double_parse(const char *text, char **end) { return pack(strtold(text, end)); }

int apus_long_double_format(char *text, size_t capacity, apus_long_double number) {
    return snprintf(text, capacity, "%.17Lf", unpack(number));
}

int apus_long_double_format_significant(unsigned char *text, size_t capacity, apus_long_double number) {
    return snprintf((char *)text, capacity, "%.17Lg", unpack(number));
}

apus_long_double apus_long_double_of_integer(int64_t number) { return pack((long double)number); }

bool apus_long_double_truncate(apus_long_double number, int64_t *result) {
    long double value = unpack(number);
    if (!(value >= (long double)INT64_MIN && value <= (long double)INT64_MAX)) return false;
    *result = (int64_t)value;
    return true;
}

apus_long_double apus_long_double_sum(apus_long_double left, apus_long_double right) {
    return pack(unpack(left) + unpack(right));
}

apus_long_double apus_long_double_negated(apus_long_double number) { return pack(-unpack(number)); }

apus_long_double apus_long_double_greatest(void) { return pack(LDBL_MAX); }

bool apus_long_double_is_less(apus_long_double left, apus_long_double right) { return unpack(left) < unpack(right); }

bool apus_long_double_is_finite(apus_long_double number) { return isfinite(unpack(number)); }

bool apus_long_double_is_nan(apus_long_double number) { return isnan(unpack(number)); }

bool apus_long_double_is_zero(apus_long_double number) { return unpack(number) == 0; }

bool apus_long_double_thousandfold(apus_long_double number, int64_t *result) {
    long double product = ceill(unpack(number) * 1000);
    if (!(product <= (long double)INT64_MAX)) return false;
    *result = product < (long double)INT64_MIN ? INT64_MIN : (int64_t)product;
    return true;
}
