/* SPDX-License-Identifier: Apache-2.0 */
/* calls.c: the event queue, and calls in both directions. */
#include "native.h"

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
    if (!is_open(self) || gb_node_event_next(self->node, &event) != GB_OK) {
        return Py_NewRef(Py_None);
    }
    int was_enabled = PyGC_Disable();
    bool is_delta = event->kind == GB_EVENT_DELTA;
    PyObject *fields = Py_BuildValue(
        "INKiiiIKKiNNiNNNKNiNI", (unsigned)event->kind, to_text(event->name),
        (unsigned long long)event->generation, (int)event->status, (int)event->change,
        (int)event->lane, (unsigned)event->flags, (unsigned long long)event->duration_us,
        (unsigned long long)event->count, (int)event->code, to_text(event->text),
        to_text(event->host), (int)event->port, to_bytes(event->payload),
        to_record(is_delta ? event->record : NULL), to_record(is_delta ? event->before : NULL),
        (unsigned long long)event->call, to_bytes(event->context), (int)event->reason,
        to_shared_key(event), (unsigned)event->dead_count);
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

typedef PyObject *call_sender(handle *self, const gb_call *call);

static PyObject *start_call(handle *self, const gb_call *call)
{
    uint64_t id = 0;
    gb_err_info info = {0};
    gb_err err = gb_node_call(self->node, call, &id, &info);
    return err == GB_OK ? PyLong_FromUnsignedLongLong(id) : fail_on(self, err, info.text);
}

/* Returns False if the node's queue is full. */
static PyObject *emit_event(handle *self, const gb_call *call)
{
    gb_err_info info = {0};
    gb_err err = gb_node_emit(self->node, call, &info);
    if (err != GB_OK && err != GB_EOVERLOADED) {
        return fail_on(self, err, info.text);
    }
    return PyBool_FromLong(err == GB_OK);
}

static PyObject *send_parsed(handle *self, PyObject *args, call_sender *sender)
{
    _Static_assert(sizeof(gb_tag) == 2 * sizeof(gb_slice), "tags come as keys and values in turn");
    gb_call call = {.size = sizeof(call)};
    unsigned long long timeout_us = 0;
    PyObject *names = NULL;
    PyObject *tags = NULL;
    if (!PyArg_ParseTuple(args, "bIKO&O&O&O&O!O!O&O&I", &call.kind, &call.flags, &timeout_us,
                          text_slice, &call.topic, bytes_slice, &call.payload, bytes_slice,
                          &call.context, text_slice, &call.to, &PyTuple_Type, &names, &PyTuple_Type,
                          &tags, bytes_slice, &call.group, bytes_slice, &call.key, &call.needed)) {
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
        result = sender(self, &call);
    }
    PyMem_Free(name_slices);
    PyMem_Free(tag_slices);
    return result;
}

static PyObject *handle_call(handle *self, PyObject *args)
{
    return send_parsed(self, args, start_call);
}

static PyObject *handle_emit(handle *self, PyObject *args)
{
    return send_parsed(self, args, emit_event);
}

static PyObject *handle_join(handle *self, PyObject *args)
{
    const char *addresses = NULL;
    unsigned long long timeout_us = 0;
    if (!PyArg_ParseTuple(args, "sK", &addresses, &timeout_us) || !is_usable(self)) {
        return NULL;
    }
    uint64_t id = 0;
    gb_err_info info = {0};
    gb_err err = gb_node_join_through(self->node, addresses, timeout_us, &id, &info);
    return err == GB_OK ? PyLong_FromUnsignedLongLong(id) : fail_on(self, err, info.text);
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

PyMethodDef call_methods[] = {
    {"watch", (PyCFunction)handle_watch, METH_VARARGS, NULL},
    {"next_event", (PyCFunction)handle_next_event, METH_NOARGS, NULL},
    {"call", (PyCFunction)handle_call, METH_VARARGS, NULL},
    {"emit", (PyCFunction)handle_emit, METH_VARARGS, NULL},
    {"cancel", (PyCFunction)handle_cancel, METH_VARARGS, NULL},
    {"serve", (PyCFunction)handle_serve, METH_VARARGS, NULL},
    {"answer", (PyCFunction)handle_answer, METH_VARARGS, NULL},
    {"join", (PyCFunction)handle_join, METH_VARARGS, NULL},
    {0},
};
