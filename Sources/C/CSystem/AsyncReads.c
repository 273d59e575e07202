// The asynchronous reads of Linux (AIO), for which the C library has no functions.

#define _GNU_SOURCE
#include <linux/aio_abi.h>
#include <poll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "CSystem.h"

unsigned long apus_reads_open(void) {
    aio_context_t context = 0;
    if (syscall(SYS_io_setup, APUS_MOST_READS, &context) != 0) return 0;
    // A filter may refuse only this call. No read would ever end then.
    if (syscall(SYS_io_getevents, context, 0L, 1L, &(struct io_event){0}, &(struct timespec){0}) == 0) return context;
    apus_reads_close(context);
    return 0;
}

void apus_reads_close(unsigned long context) { syscall(SYS_io_destroy, context); }

long apus_reads_submit(unsigned long context, int file, int event, const apus_read *reads, long count) {
    struct iocb blocks[APUS_MOST_READS], *pointers[APUS_MOST_READS];
    if (count > APUS_MOST_READS) count = APUS_MOST_READS;
    for (long index = 0; index < count; index++) {
        blocks[index] = (struct iocb){
            .aio_data = reads[index].tag,
            .aio_lio_opcode = IOCB_CMD_PREAD,
            .aio_fildes = file,
            .aio_buf = reads[index].address,
            .aio_nbytes = reads[index].count,
            .aio_offset = reads[index].offset,
            .aio_flags = IOCB_FLAG_RESFD,
            .aio_resfd = event,
        };
        pointers[index] = &blocks[index];
    }
    long result = syscall(SYS_io_submit, context, count, pointers);
    return result < 0 ? 0 : result;
}

long apus_reads_collect(unsigned long context, apus_read *reads) {
    struct io_event events[APUS_MOST_READS];
    long count = syscall(SYS_io_getevents, context, 0L, (long)APUS_MOST_READS, events, &(struct timespec){0});
    for (long index = 0; index < count; index++) {
        reads[index] = (apus_read){.tag = events[index].data, .count = events[index].res};
    }
    return count < 0 ? 0 : count;
}

void apus_wait_for_event(int event, int64_t nanoseconds) {
    struct timespec time = {nanoseconds / 1000000000, nanoseconds % 1000000000};
    if (nanoseconds >= 0 && ppoll(&(struct pollfd){.fd = event, .events = POLLIN}, 1, &time, NULL) <= 0) return;
    eventfd_t count;
    eventfd_read(event, &count);
}
