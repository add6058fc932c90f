/* SPDX-License-Identifier: Apache-2.0 */
/* goferbroke._native: the C API as Python methods. _native.pyi has their types.
 *
 * This file makes a node's pointer safe to share, and leaves everything else to Python:
 *   - A method that keeps the GIL runs no Python code while it uses the node, so close() cannot
 *     run in between. Methods that build containers turn the garbage collector off for that reason.
 *   - A method that releases the GIL holds `in_use` for reading, and close() waits for it.
 *   - Records and events are copied and released before a method returns. */
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <goferbroke/config.h>
#include <goferbroke/placement.h>
#include <goferbroke/version.h>
#include <pthread.h>
#include <stdio.h>

typedef struct handle {
    PyObject base;
    gb_node *node; /* NULL once closed */
    unsigned long fork_depth;
    pthread_rwlock_t in_use;
    char stop_reason[512]; /* the message of GB_ECLOSED after a rejection, otherwise empty */
} handle;

/* Greater in a child than in its parent. */
static unsigned long fork_depth;

static void note_fork(void)
{
    fork_depth++;
}

/* ---- Conversions ----------------------------------------------------------------------------- */

static PyObject *fail(gb_err code, const char *text)
{
    gb_slice message = gb_slice_from_str(text);
    PyObject *errors = PyImport_ImportModule("goferbroke._errors");
    if (errors == NULL) {
        return NULL;
    }
    PyObject *error =
        PyObject_CallMethod(errors, "error_for", "iy#", (int)code, text, (Py_ssize_t)message.len);
    Py_DECREF(errors);
    if (error != NULL) {
        PyErr_SetObject((PyObject *)Py_TYPE(error), error);
        Py_DECREF(error);
    }
    return NULL;
}

static PyObject *fail_on(const handle *self, gb_err code, const char *text)
{
    return fail(code,
                code == GB_ECLOSED && self->stop_reason[0] != '\0' ? self->stop_reason : text);
}

static PyObject *none_or_fail(const handle *self, gb_err code, const char *text)
{
    return code == GB_OK ? Py_NewRef(Py_None) : fail_on(self, code, text);
}

/* Converters for "O&". The slice is borrowed from an immutable argument. */
static int text_slice(PyObject *object, void *out)
{
    if (!PyUnicode_Check(object)) {
        PyErr_Format(PyExc_TypeError, "expected a str, not %R", (PyObject *)Py_TYPE(object));
        return 0;
    }
    Py_ssize_t size = 0;
    const char *text = PyUnicode_AsUTF8AndSize(object, &size);
    *(gb_slice *)out = gb_slice_make(text, (size_t)size);
    return text != NULL;
}

static int bytes_slice(PyObject *object, void *out)
{
    char *bytes = NULL;
    Py_ssize_t size = 0;
    int status = PyBytes_AsStringAndSize(object, &bytes, &size);
    *(gb_slice *)out = gb_slice_make(bytes, (size_t)size);
    return status == 0;
}

static PyObject *to_text(gb_slice slice)
{
    return PyUnicode_DecodeUTF8((const char *)slice.base, (Py_ssize_t)slice.len, "replace");
}

static PyObject *to_bytes(gb_slice slice)
{
    return PyBytes_FromStringAndSize((const char *)slice.base, (Py_ssize_t)slice.len);
}

static PyObject *to_record(const gb_record *record)
{
    if (record == NULL) {
        return Py_NewRef(Py_None);
    }
    gb_delta delta;
    gb_record_view(record, &delta);
    return Py_BuildValue("NNiN", to_text(delta.group), to_text(delta.key), (int)delta.type,
                         to_bytes(delta.value));
}

static bool append(PyObject *list, PyObject *item)
{
    bool is_appended = item != NULL && PyList_Append(list, item) == 0;
    Py_XDECREF(item);
    return is_appended;
}

static void restore_collector(int was_enabled)
{
    if (was_enabled) {
        (void)PyGC_Enable();
    }
}

/* ---- Opening and closing --------------------------------------------------------------------- */

/* Call it after the arguments are parsed, because parsing can run Python code. */
static bool is_usable(const handle *self)
{
    if (self->fork_depth != fork_depth) {
        (void)fail(GB_ECLOSED, "the node belongs to the parent process; open nodes after fork");
        return false;
    }
    if (self->node == NULL) {
        (void)fail_on(self, GB_ECLOSED, "the node is closed");
        return false;
    }
    return true;
}

typedef struct blocking {
    gb_node *node;
    PyThreadState *thread;
} blocking;

/* The lock is free here: close() asks for it only after it has made the handle unusable. */
static blocking begin_blocking(handle *self)
{
    (void)pthread_rwlock_rdlock(&self->in_use);
    blocking section = {.node = self->node};
    section.thread = PyEval_SaveThread();
    return section;
}

static void end_blocking(handle *self, blocking section)
{
    (void)pthread_rwlock_unlock(&self->in_use);
    PyEval_RestoreThread(section.thread);
}

/* gb_node_start reports the errors of `set`. */
static bool configure(gb_config *config, PyObject *pairs,
                      gb_err (*set)(gb_config *, const char *, const char *, gb_err_info *))
{
    for (Py_ssize_t i = 0; i < PyTuple_Size(pairs); i++) {
        const char *key = NULL;
        const char *value = NULL;
        if (!PyArg_ParseTuple(PyTuple_GetItem(pairs, i), "ss", &key, &value)) {
            return false;
        }
        (void)set(config, key, value, NULL);
    }
    return true;
}

static PyObject *handle_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    (void)keywords;
    PyObject *settings = NULL;
    PyObject *tags = NULL;
    if (!PyArg_ParseTuple(args, "O!O!", &PyTuple_Type, &settings, &PyTuple_Type, &tags)) {
        return NULL;
    }
    handle *self = (handle *)PyType_GenericAlloc(type, 0);
    if (self == NULL) {
        return NULL;
    }
    self->in_use = (pthread_rwlock_t)PTHREAD_RWLOCK_INITIALIZER;
    self->fork_depth = fork_depth;
    gb_config *config = gb_config_new();
    if (configure(config, settings, gb_config_set) && configure(config, tags, gb_config_set_tag)) {
        gb_err_info info = {0};
        PyThreadState *thread = PyEval_SaveThread();
        gb_err err = gb_node_start(config, &self->node, &info);
        PyEval_RestoreThread(thread);
        if (err != GB_OK) {
            (void)fail(err, info.text);
        }
    }
    gb_config_free(config);
    if (self->node == NULL) {
        Py_DECREF((PyObject *)self);
        return NULL;
    }
    return (PyObject *)self;
}

static void handle_dealloc(handle *self)
{
    if (self->fork_depth == fork_depth) {
        (void)gb_node_close(self->node);
        (void)pthread_rwlock_destroy(&self->in_use);
    }
    PyObject *type = (PyObject *)Py_TYPE((PyObject *)self);
    PyObject_Free(self);
    Py_DECREF(type);
}

static PyObject *handle_close(handle *self, PyObject *should_leave)
{
    gb_node *node = self->node;
    if (node == NULL || self->fork_depth != fork_depth) {
        return Py_NewRef(Py_None);
    }
    self->node = NULL;
    gb_err_info info = {0};
    PyThreadState *thread = PyEval_SaveThread();
    (void)pthread_rwlock_wrlock(&self->in_use);
    (void)pthread_rwlock_unlock(&self->in_use);
    gb_err err =
        should_leave == Py_True ? gb_node_stop(node, &info) : gb_node_close_with_info(node, &info);
    PyEval_RestoreThread(thread);
    if (err == GB_OK && info.code == GB_EINCOMPLETE) {
        return PyUnicode_FromString(info.text); /* a warning: the leave was not confirmed */
    }
    return none_or_fail(self, err, info.text);
}

static PyObject *handle_check(handle *self, PyObject *unused)
{
    (void)unused;
    return is_usable(self) ? Py_NewRef(Py_None) : NULL;
}

static PyObject *handle_set_stop_reason(handle *self, PyObject *text)
{
    gb_slice reason;
    if (!text_slice(text, &reason)) {
        return NULL;
    }
    (void)snprintf(self->stop_reason, sizeof self->stop_reason, "%s", (const char *)reason.base);
    return Py_NewRef(Py_None);
}

static PyObject *handle_describe(handle *self, PyObject *unused)
{
    (void)unused;
    if (!is_usable(self)) {
        return NULL;
    }
    return Py_BuildValue("NNii", to_text(gb_node_name(self->node)),
                         to_text(gb_node_cluster(self->node)), (int)gb_node_port(self->node),
                         gb_node_event_fd(self->node));
}

static PyObject *handle_leave(handle *self, PyObject *unused)
{
    (void)unused;
    return is_usable(self) ? none_or_fail(self, gb_node_leave(self->node), "") : NULL;
}

/* ---- Values, tags and members ---------------------------------------------------------------- */

static PyObject *handle_set(handle *self, PyObject *args)
{
    gb_slice group;
    gb_slice key;
    gb_slice value;
    unsigned char type = 0;
    unsigned long long ttl_ms = 0;
    if (!PyArg_ParseTuple(args, "O&O&bO&K", text_slice, &group, text_slice, &key, &type,
                          bytes_slice, &value, &ttl_ms) ||
        !is_usable(self)) {
        return NULL;
    }
    return none_or_fail(self,
                        gb_node_set(self->node, GB_LANE_USER, group, key, type, value, ttl_ms), "");
}

static PyObject *handle_delete(handle *self, PyObject *args)
{
    gb_slice group;
    gb_slice key;
    if (!PyArg_ParseTuple(args, "O&O&", text_slice, &group, text_slice, &key) || !is_usable(self)) {
        return NULL;
    }
    gb_err err = gb_node_delete(self->node, GB_LANE_USER, group, key);
    return err == GB_OK || err == GB_ENOTFOUND ? PyBool_FromLong(err == GB_OK)
                                               : fail_on(self, err, "");
}

static PyObject *handle_get(handle *self, PyObject *args)
{
    gb_slice member;
    gb_slice group;
    gb_slice key;
    if (!PyArg_ParseTuple(args, "O&O&O&", text_slice, &member, text_slice, &group, text_slice,
                          &key) ||
        !is_usable(self)) {
        return NULL;
    }
    gb_record *record = NULL;
    gb_err err = gb_node_get(self->node, member, GB_LANE_USER, group, key, &record, NULL);
    if (err != GB_OK) {
        return PyLong_FromLong(err);
    }
    gb_delta delta;
    gb_record_view(record, &delta);
    PyObject *value = to_bytes(delta.value);
    gb_node_record_release(self->node, record);
    return Py_BuildValue("iN", (int)delta.type, value);
}

typedef struct listing {
    PyObject *records;
    bool has_group;
    gb_slice group;
} listing;

static bool visit_record(void *user, const gb_record *record)
{
    const listing *list = user;
    gb_delta delta;
    gb_record_view(record, &delta);
    return (list->has_group && !gb_slice_equal(delta.group, list->group)) ||
           append(list->records, to_record(record));
}

static PyObject *handle_records(handle *self, PyObject *args)
{
    gb_slice member;
    unsigned char lane = 0;
    PyObject *group = NULL;
    listing list = {0};
    if (!PyArg_ParseTuple(args, "O&bO", text_slice, &member, &lane, &group)) {
        return NULL;
    }
    list.has_group = group != Py_None;
    if ((list.has_group && !text_slice(group, &list.group)) || !is_usable(self)) {
        return NULL;
    }
    int was_enabled = PyGC_Disable();
    list.records = PyList_New(0);
    gb_err err = list.records == NULL
                     ? GB_OK
                     : gb_node_list(self->node, member, lane, visit_record, &list, NULL);
    restore_collector(was_enabled);
    if (err != GB_OK || PyErr_Occurred() != NULL) {
        Py_XDECREF(list.records);
        return err == GB_OK ? NULL : fail_on(self, err, "");
    }
    return list.records;
}

static bool visit_member(void *members, const gb_member *member)
{
    return append(members,
                  Py_BuildValue("NKiINi", to_text(member->name),
                                (unsigned long long)member->generation, (int)member->status,
                                (unsigned)member->flags, to_text(member->host), (int)member->port));
}

static PyObject *handle_members(handle *self, PyObject *unused)
{
    (void)unused;
    if (!is_usable(self)) {
        return NULL;
    }
    int was_enabled = PyGC_Disable();
    PyObject *members = PyList_New(0);
    if (members != NULL) {
        gb_node_members(self->node, visit_member, members);
    }
    restore_collector(was_enabled);
    if (PyErr_Occurred() != NULL) {
        Py_CLEAR(members);
    }
    return members;
}

static PyObject *handle_set_tag(handle *self, PyObject *args)
{
    gb_slice key;
    gb_slice value;
    if (!PyArg_ParseTuple(args, "O&O&", text_slice, &key, text_slice, &value) || !is_usable(self)) {
        return NULL;
    }
    blocking section = begin_blocking(self);
    gb_err err = gb_node_set_tag(section.node, key, value);
    end_blocking(self, section);
    return none_or_fail(self, err,
                        err == GB_EINVAL ? "a tag needs a key without '=', and neither key "
                                           "nor value may have control characters"
                                         : "");
}

static PyObject *handle_delete_tag(handle *self, PyObject *name)
{
    gb_slice key;
    if (!text_slice(name, &key) || !is_usable(self)) {
        return NULL;
    }
    blocking section = begin_blocking(self);
    gb_err err = gb_node_delete_tag(section.node, key);
    end_blocking(self, section);
    return err == GB_OK || err == GB_ENOTFOUND ? PyBool_FromLong(err == GB_OK)
                                               : fail_on(self, err, "");
}

static PyObject *handle_flush(handle *self, PyObject *unused)
{
    (void)unused;
    if (!is_usable(self)) {
        return NULL;
    }
    gb_err_info info = {0};
    blocking section = begin_blocking(self);
    gb_err err = gb_node_sync(section.node, &info);
    end_blocking(self, section);
    return none_or_fail(self, err, info.text);
}

/* ---- Events ---------------------------------------------------------------------------------- */

static PyObject *handle_watch(handle *self, PyObject *args)
{
    unsigned long long bits = 0;
    if (!PyArg_ParseTuple(args, "K", &bits) || !is_usable(self)) {
        return NULL;
    }
    blocking section = begin_blocking(self);
    gb_node_watch(section.node, bits);
    end_blocking(self, section);
    return Py_NewRef(Py_None);
}

/* The order of the fields is that of _events.RawEvent. */
static PyObject *handle_next_event(handle *self, PyObject *unused)
{
    (void)unused;
    const gb_event *event = NULL;
    if (self->node == NULL || self->fork_depth != fork_depth ||
        gb_node_event_next(self->node, &event) != GB_OK) {
        return Py_NewRef(Py_None);
    }
    int was_enabled = PyGC_Disable();
    PyObject *fields = Py_BuildValue(
        "INKiiiIKKiNNiNNNKN", (unsigned)event->kind, to_text(event->name),
        (unsigned long long)event->generation, (int)event->status, (int)event->change,
        (int)event->lane, (unsigned)event->flags, (unsigned long long)event->duration_us,
        (unsigned long long)event->count, (int)event->code, to_text(event->text),
        to_text(event->host), (int)event->port, to_bytes(event->payload), to_record(event->record),
        to_record(event->before), (unsigned long long)event->call, to_bytes(event->context));
    gb_event_release(self->node, event);
    restore_collector(was_enabled);
    return fields;
}

/* ---- Calls ----------------------------------------------------------------------------------- */

/* Returns the strings of a tuple as slices, to be freed with PyMem_Free. */
static gb_slice *text_slices(PyObject *tuple)
{
    Py_ssize_t count = PyTuple_Size(tuple);
    gb_slice *slices = PyMem_Calloc((size_t)count + 1, sizeof(*slices));
    if (slices == NULL) {
        (void)PyErr_NoMemory();
        return NULL;
    }
    for (Py_ssize_t i = 0; i < count; i++) {
        if (!text_slice(PyTuple_GetItem(tuple, i), &slices[i])) {
            PyMem_Free(slices);
            return NULL;
        }
    }
    return slices;
}

static PyObject *handle_call(handle *self, PyObject *args)
{
    _Static_assert(sizeof(gb_tag) == 2 * sizeof(gb_slice), "tags come as keys and values in turn");
    gb_call call = {.size = sizeof(call)};
    unsigned long long timeout_us = 0;
    PyObject *names = NULL;
    PyObject *tags = NULL;
    if (!PyArg_ParseTuple(args, "bIKO&O&O&O&O!O!O&O&I", &call.kind, &call.flags, &timeout_us,
                          text_slice, &call.topic, bytes_slice, &call.payload, bytes_slice,
                          &call.context, text_slice, &call.to, &PyTuple_Type, &names, &PyTuple_Type,
                          &tags, text_slice, &call.group, text_slice, &call.key, &call.needed)) {
        return NULL;
    }
    gb_slice *name_slices = text_slices(names);
    gb_slice *tag_slices = name_slices == NULL ? NULL : text_slices(tags);
    PyObject *result = NULL;
    if (tag_slices != NULL && is_usable(self)) {
        call.timeout_us = timeout_us;
        call.filter.names = name_slices;
        call.filter.name_count = (uint32_t)PyTuple_Size(names);
        call.filter.tags = (const gb_tag *)tag_slices;
        call.filter.tag_count = (uint32_t)(PyTuple_Size(tags) / 2);
        uint64_t id = 0;
        gb_err_info info = {0};
        gb_err err = gb_node_call(self->node, &call, &id, &info);
        result = err == GB_OK ? PyLong_FromUnsignedLongLong(id) : fail_on(self, err, info.text);
    }
    PyMem_Free(name_slices);
    PyMem_Free(tag_slices);
    return result;
}

static PyObject *handle_cancel(handle *self, PyObject *args)
{
    unsigned long long id = 0;
    if (!PyArg_ParseTuple(args, "K", &id) || !is_usable(self)) {
        return NULL;
    }
    return none_or_fail(self, gb_node_cancel(self->node, id), "");
}

static PyObject *handle_serve(handle *self, PyObject *args)
{
    gb_slice topic;
    int is_served = 0;
    if (!PyArg_ParseTuple(args, "O&p", text_slice, &topic, &is_served) || !is_usable(self)) {
        return NULL;
    }
    blocking section = begin_blocking(self);
    gb_err err = gb_node_serve(section.node, topic, is_served != 0);
    end_blocking(self, section);
    return none_or_fail(self, err, "");
}

static PyObject *handle_answer(handle *self, PyObject *args)
{
    unsigned long long id = 0;
    int code = 0;
    gb_slice payload;
    if (!PyArg_ParseTuple(args, "KiO&", &id, &code, bytes_slice, &payload) || !is_usable(self)) {
        return NULL;
    }
    return none_or_fail(self, gb_node_answer(self->node, id, (gb_err)code, payload), "");
}

/* ---- The module ------------------------------------------------------------------------------ */

static PyObject *describe_error(PyObject *module, PyObject *args)
{
    (void)module;
    int code = 0;
    if (!PyArg_ParseTuple(args, "i", &code)) {
        return NULL;
    }
    return Py_BuildValue("ss", gb_err_name(code), gb_strerror(code));
}

static PyObject *watch_bit(PyObject *module, PyObject *name)
{
    (void)module;
    gb_slice group;
    if (!text_slice(name, &group)) {
        return NULL;
    }
    return PyLong_FromUnsignedLongLong(gb_watch_bit(GB_LANE_USER, group));
}

static PyObject *shard_of(PyObject *module, PyObject *arguments)
{
    (void)module;
    gb_slice key;
    unsigned count = 0;
    if (!PyArg_ParseTuple(arguments, "O&I", bytes_slice, &key, &count)) {
        return NULL;
    }
    return PyLong_FromUnsignedLong(gb_placement_shard(key, count));
}

/* Fills `members` from a tuple of (name, zone, weight, draining), whose strings it borrows. */
static bool read_placement_members(PyObject *rows, gb_placement_member *members)
{
    for (Py_ssize_t i = 0; i < PyTuple_Size(rows); i++) {
        gb_slice weight;
        gb_slice draining;
        if (!PyArg_ParseTuple(PyTuple_GetItem(rows, i), "O&O&O&O&", text_slice, &members[i].name,
                              text_slice, &members[i].zone, text_slice, &weight, text_slice,
                              &draining)) {
            return false;
        }
        members[i].weight = gb_placement_weight(weight, draining);
    }
    return true;
}

/* Returns the `owners` of gb_placement_assign as bytes. */
static PyObject *place(PyObject *rows, uint32_t shards, uint32_t replicas)
{
    size_t count = (size_t)PyTuple_Size(rows);
    size_t size = sizeof(uint32_t) * shards * replicas;
    gb_placement_member *members = PyMem_Calloc(count, sizeof *members);
    uint32_t *owners = PyMem_Malloc(size);
    PyObject *result = NULL;
    if (members == NULL || owners == NULL) {
        PyErr_NoMemory();
    } else if (read_placement_members(rows, members)) {
        gb_err_info info;
        PyThreadState *thread = PyEval_SaveThread();
        gb_err code =
            gb_placement_assign(members, (uint32_t)count, shards, replicas, NULL, owners, &info);
        PyEval_RestoreThread(thread);
        result = code == GB_OK ? PyBytes_FromStringAndSize((const char *)owners, (Py_ssize_t)size)
                               : fail(code, info.text);
    }
    PyMem_Free(members);
    PyMem_Free(owners);
    return result;
}

static PyObject *assign_shards(PyObject *module, PyObject *arguments)
{
    (void)module;
    PyObject *rows = NULL;
    PyObject *first = NULL;
    PyObject *second = NULL;
    if (!PyArg_ParseTuple(arguments, "O!O!O!", &PyTuple_Type, &rows, &PyLong_Type, &first,
                          &PyLong_Type, &second)) {
        return NULL;
    }
    /* A number that overflows becomes -1. The check is here too, because of the allocation. */
    int overflow = 0;
    long shards = PyLong_AsLongAndOverflow(first, &overflow);
    long replicas = PyLong_AsLongAndOverflow(second, &overflow);
    if (shards < 1 || shards > GB_PLACEMENT_SHARDS_MAX || replicas < 1 ||
        replicas > GB_PLACEMENT_REPLICAS_MAX) {
        PyObject *text = PyUnicode_FromFormat(
            "expected 1 to %d shards and 1 to %d replicas, found %S shards and %S replicas",
            GB_PLACEMENT_SHARDS_MAX, GB_PLACEMENT_REPLICAS_MAX, first, second);
        const char *message = text == NULL ? NULL : PyUnicode_AsUTF8AndSize(text, NULL);
        PyObject *result = message == NULL ? NULL : fail(GB_EINVAL, message);
        Py_XDECREF(text);
        return result;
    }
    return place(rows, (uint32_t)shards, (uint32_t)replicas);
}

static PyMethodDef handle_methods[] = {
    {"close", (PyCFunction)handle_close, METH_O, NULL},
    {"check", (PyCFunction)handle_check, METH_NOARGS, NULL},
    {"set_stop_reason", (PyCFunction)handle_set_stop_reason, METH_O, NULL},
    {"describe", (PyCFunction)handle_describe, METH_NOARGS, NULL},
    {"leave", (PyCFunction)handle_leave, METH_NOARGS, NULL},
    {"set", (PyCFunction)handle_set, METH_VARARGS, NULL},
    {"delete", (PyCFunction)handle_delete, METH_VARARGS, NULL},
    {"get", (PyCFunction)handle_get, METH_VARARGS, NULL},
    {"records", (PyCFunction)handle_records, METH_VARARGS, NULL},
    {"members", (PyCFunction)handle_members, METH_NOARGS, NULL},
    {"set_tag", (PyCFunction)handle_set_tag, METH_VARARGS, NULL},
    {"delete_tag", (PyCFunction)handle_delete_tag, METH_O, NULL},
    {"flush", (PyCFunction)handle_flush, METH_NOARGS, NULL},
    {"watch", (PyCFunction)handle_watch, METH_VARARGS, NULL},
    {"next_event", (PyCFunction)handle_next_event, METH_NOARGS, NULL},
    {"call", (PyCFunction)handle_call, METH_VARARGS, NULL},
    {"cancel", (PyCFunction)handle_cancel, METH_VARARGS, NULL},
    {"serve", (PyCFunction)handle_serve, METH_VARARGS, NULL},
    {"answer", (PyCFunction)handle_answer, METH_VARARGS, NULL},
    {0},
};

static PyType_Slot handle_slots[] = {
    {Py_tp_new, (void *)handle_new},
    {Py_tp_dealloc, (void *)handle_dealloc},
    {Py_tp_methods, handle_methods},
    {0},
};

static PyType_Spec handle_spec = {
    .name = "goferbroke._native.Handle",
    .basicsize = sizeof(handle),
    .flags = Py_TPFLAGS_DEFAULT,
    .slots = handle_slots,
};

static PyMethodDef functions[] = {
    {"describe_error", describe_error, METH_VARARGS, NULL},
    {"watch_bit", watch_bit, METH_O, NULL},
    {"shard_of", shard_of, METH_VARARGS, NULL},
    {"assign_shards", assign_shards, METH_VARARGS, NULL},
    {0},
};

static PyModuleDef definition = {
    .m_base = PyModuleDef_HEAD_INIT,
    .m_name = "goferbroke._native",
    .m_size = -1,
    .m_methods = functions,
};

PyMODINIT_FUNC PyInit__native(void)
{
    if (pthread_atfork(NULL, NULL, note_fork) != 0) {
        return PyErr_NoMemory();
    }
    PyObject *module = PyModule_Create(&definition);
    PyObject *type = module == NULL ? NULL : PyType_FromSpec(&handle_spec);
    if (type == NULL || PyModule_AddObjectRef(module, "Handle", type) != 0 ||
        PyModule_AddStringConstant(module, "VERSION", gb_version_string()) != 0) {
        Py_CLEAR(module);
    }
    Py_XDECREF(type);
    return module;
}
