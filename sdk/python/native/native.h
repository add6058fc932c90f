/* SPDX-License-Identifier: Apache-2.0 */
/* goferbroke._native: the C API as Python methods. _native.pyi has their types.
 *
 * The extension makes a node's pointer safe to share, and leaves everything else to Python:
 *   - A method that keeps the GIL runs no Python code while it uses the node, so close() cannot
 *     run in between. Methods that build containers turn the garbage collector off for that reason.
 *   - A method that releases the GIL holds `in_use` for reading, and close() waits for it.
 *   - Records and events are copied and released before a method returns. */
#ifndef GB_PYTHON_NATIVE_H
#define GB_PYTHON_NATIVE_H

#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <goferbroke/config.h>
#include <pthread.h>

typedef struct handle {
    PyObject base;
    gb_node *node; /* NULL once closed */
    unsigned long fork_depth;
    pthread_rwlock_t in_use;
    char stop_reason[512]; /* the message of GB_ECLOSED after a rejection, otherwise empty */
} handle;

typedef struct blocking {
    gb_node *node;
    PyThreadState *thread;
} blocking;

/* convert.c. The three that fail set the exception for `code` and return NULL. */
PyObject *fail(gb_err code, const char *text);
PyObject *fail_on(const handle *self, gb_err code, const char *text);
PyObject *none_or_fail(const handle *self, gb_err code, const char *text);
int text_slice(PyObject *object, void *out);
int bytes_slice(PyObject *object, void *out);
PyObject *to_text(gb_slice slice);
PyObject *to_bytes(gb_slice slice);
PyObject *to_record(const gb_record *record);
/* Takes the reference to `item`, which may be NULL after an error. */
bool append(PyObject *list, PyObject *item);
void restore_collector(int was_enabled);

/* handle.c */
void note_fork(void);
bool is_open(const handle *self);
bool is_usable(const handle *self);
blocking begin_blocking(handle *self);
void end_blocking(handle *self, blocking section);
PyObject *wait_for_disk(handle *self, gb_err (*sync)(gb_node *, gb_err_info *));
PyObject *handle_new(PyTypeObject *type, PyObject *args, PyObject *keywords);
void handle_dealloc(handle *self);

/* shared.c: the group and key of a GB_EVENT_SHARED. None for other events. */
PyObject *to_shared_key(const gb_event *event);

/* The methods of Handle, by file, and the functions of placement.c. */
extern PyMethodDef handle_methods[], value_methods[], call_methods[], monitoring_methods[];
extern PyMethodDef shared_methods[], service_methods[], placement_functions[];

#endif
