// The boundary between LuaJIT and Swift: memory, interruptions and errors.

#define _GNU_SOURCE

#include "CLua.h"

#include <luajit-2.1/luajit.h>
#include <luajit-2.1/lualib.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    instructions_per_poll = 1000,
    /// LuaJIT does not limit recursion through C functions and coroutines. Threads have a stack of 8 MiB.
    c_stack_limit = 2 << 20,
    /// The Lua stack has room for this many more values when a Swift function begins.
    reserved_values = 64,
    /// `apus_lua_has_room` promises room for this many values.
    values_per_level = 16,
    /// The position of `note_line` on the main stack.
    handler_position = 1,
};

static apus_lua_context *context_of(lua_State *state) {
    void *context;
    lua_getallocf(state, &context);
    return context;
}

static void *allocate_with_malloc(void *block, size_t size) {
    if (size > 0) return block ? realloc(block, size) : malloc(size);
    free(block);
    return NULL;
}

static void *allocate(void *pointer, void *block, size_t old_size, size_t size) {
    apus_lua_context *context = pointer;
    size_t used_bytes = context->used_bytes - old_size + size;
    if (used_bytes > context->byte_limit && size > old_size && context->is_limited) return NULL;
    block = context->own_allocator ? context->own_allocator(context->own_heap, block, old_size, size)
                                   : allocate_with_malloc(block, size);
    if (block || size == 0) context->used_bytes = used_bytes;
    return block;
}

// MARK: Interruptions

static bool is_too_deep(const apus_lua_context *context) {
    return (size_t)__builtin_frame_address(0) + c_stack_limit < context->stack_start;
}

void apus_lua_push_abort(lua_State *state) { lua_pushlightuserdata(state, (void *)1); }

static void poll(lua_State *state, lua_Debug *event);

static int raise_abort(lua_State *state) {
    context_of(state)->is_aborted = true;
    lua_sethook(state, poll, LUA_MASKCOUNT, 1);
    apus_lua_push_abort(state);
    return lua_error(state);
}

static void poll(lua_State *state, lua_Debug *event) {
    apus_lua_context *context = context_of(state);
    if (!context->is_aborted) context->poll(context->owner);
    if (context->is_aborted || is_too_deep(context)) raise_abort(state);
}

// MARK: Calls

static int call_swift(lua_State *state) {
    apus_lua_context *context = context_of(state);
    if (context->is_aborted || is_too_deep(context)) return raise_abort(state);
    if (context->used_bytes > context->byte_limit) return luaL_error(state, "not enough memory");
    // Unlike lua_checkstack, this also grows the stack of a function with 8000 arguments.
    int argument_count = lua_gettop(state);
    if (!lua_checkstack(state, reserved_values)) {
        lua_settop(state, argument_count + reserved_values);
        lua_settop(state, argument_count);
    }

    context->is_limited = false;
    int result = context->call(context->owner, state, (int)lua_tointeger(state, lua_upvalueindex(1)));
    context->is_limited = true;
    if (context->is_aborted) return raise_abort(state);
    switch (result) {
    case APUS_LUA_RAISE_VALUE: return lua_error(state);
    case APUS_LUA_RAISE_TEXT: return luaL_error(state, "%s", lua_tostring(state, -1));
    case APUS_LUA_RAISE_ARGUMENT: return luaL_argerror(state, (int)lua_tointeger(state, -2), lua_tostring(state, -1));
    default: return result;
    }
}

void apus_lua_push_function(lua_State *state, int number, int value_count) {
    lua_pushinteger(state, number);
    lua_insert(state, -1 - value_count);
    lua_pushcclosure(state, call_swift, 1 + value_count);
}

/// The error handler of scripts. Finds the innermost line that belongs to the script, and leaves the error unchanged.
static int note_line(lua_State *state) {
    lua_Debug frame;
    for (int level = 1; level < 20 && lua_getstack(state, level, &frame); level++) {
        if (lua_getinfo(state, "Sl", &frame) && frame.currentline > 0 && strncmp(frame.source, "@user_", 6) == 0) {
            context_of(state)->error_line = frame.currentline;
            break;
        }
    }
    return 1;
}

static int call_limited(lua_State *state, int argument_count, int handler) {
    apus_lua_context *context = context_of(state);
    context->is_limited = true;
    int status = lua_pcall(state, argument_count, 1, handler);
    context->is_limited = false;
    return status;
}

int apus_lua_call(lua_State *state, int argument_count) { return call_limited(state, argument_count, 0); }

int apus_lua_run(lua_State *state, int argument_count) {
    apus_lua_context *context = context_of(state);
    if (context->is_aborted) lua_sethook(state, poll, LUA_MASKCOUNT, instructions_per_poll);
    context->is_aborted = false;
    context->error_line = 0;
    context->stack_start = (size_t)__builtin_frame_address(0);
    return call_limited(state, argument_count, handler_position);
}

static int grow_stack(lua_State *state) {
    luaL_checkstack(state, reserved_values, "");
    return 0;
}

bool apus_lua_has_room(lua_State *state) {
    if (is_too_deep(context_of(state))) return false;
    int count = lua_gettop(state);
    if (count + values_per_level <= reserved_values) return true;
    bool has_grown = lua_cpcall(state, grow_stack, NULL) == 0;
    lua_settop(state, count);
    return has_grown;
}

// MARK: States

bool apus_lua_needs_own_heap(void) { return (uintptr_t)__builtin_frame_address(0) >> 47 != 0; }

static lua_State *open_with_own_heap(apus_lua_context *context) {
    lua_State *state = luaL_newstate();
    if (!state) return NULL;
    context->own_allocator = lua_getallocf(state, &context->own_heap);
    context->used_bytes = (size_t)lua_gc(state, LUA_GCCOUNT, 0) * 1024 + (size_t)lua_gc(state, LUA_GCCOUNTB, 0);
    lua_setallocf(state, allocate, context);
    return state;
}

void apus_lua_close(lua_State *state) {
    apus_lua_context *context = context_of(state);
    // LuaJIT unmaps its heap only if it finds its own allocator.
    if (context->own_allocator) lua_setallocf(state, context->own_allocator, context->own_heap);
    lua_close(state);
}

lua_State *apus_lua_open(apus_lua_context *context, bool has_own_heap) {
    lua_State *state = has_own_heap ? open_with_own_heap(context) : lua_newstate(allocate, context);
    if (!state) return NULL;
    luaJIT_setmode(state, 0, LUAJIT_MODE_ENGINE | LUAJIT_MODE_OFF);
    const lua_CFunction libraries[] = {luaopen_base, luaopen_table, luaopen_string, luaopen_math, luaopen_bit};
    for (size_t index = 0; index < sizeof libraries / sizeof *libraries; index++) {
        lua_pushcfunction(state, libraries[index]);
        lua_call(state, 0, 0);
    }
    lua_pushcfunction(state, note_line);
    lua_sethook(state, poll, LUA_MASKCOUNT, instructions_per_poll);
    return state;
}

// MARK: Texts

int apus_lua_format(char *text, double number, int digit_count) {
    return snprintf(text, 32, "%.*g", digit_count, number);
}

int apus_lua_convert(char *text, const char *format, char conversion, double number) {
    // These are the results of C's conversions on x86-64, also for numbers that do not fit.
    long whole = number > -0x1p63 && number < 0x1p63 ? (long)number : INT64_MIN;
    unsigned long bits = number >= 0x1p64 ? 0 : number >= 0x1p63 ? (unsigned long)number : (unsigned long)whole;
    if (conversion == 'c') return snprintf(text, APUS_LUA_CONVERSION_CAPACITY, format, (int)whole);
    if (strchr("di", conversion)) return snprintf(text, APUS_LUA_CONVERSION_CAPACITY, format, whole);
    if (strchr("ouxX", conversion)) return snprintf(text, APUS_LUA_CONVERSION_CAPACITY, format, bits);
    return snprintf(text, APUS_LUA_CONVERSION_CAPACITY, format, number);
}

long apus_lua_search(const void *text, size_t count, const void *part, size_t part_count) {
    const char *found = memmem(text, count, part, part_count);
    return found ? found - (const char *)text : -1;
}
