/* SPDX-License-Identifier: Apache-2.0 */
/* services.c: the service catalog. _catalog.py has the order of the fields, and checks the ranges
 * of the numbers. */
#include "native.h"

static int read_pair(PyObject *fields, void *out)
{
    gb_tag *pair = out;
    return PyArg_ParseTuple(fields, "O&O&", text_slice, &pair->key, text_slice, &pair->value);
}

static int read_check(PyObject *fields, void *out)
{
    gb_instance_check *check = out;
    return PyArg_ParseTuple(fields, "O&bO&O&O&II", text_slice, &check->id, &check->health,
                            text_slice, &check->output, text_slice, &check->name, text_slice,
                            &check->kind, &check->ttl_ms, &check->grace_ms);
}

/* A tuple as a C array. The caller frees `items`, also after an error. */
typedef struct array {
    int (*read)(PyObject *, void *);
    size_t item_size;
    void *items;
    uint32_t count;
} array;

static int read_array(PyObject *tuple, void *out)
{
    array *a = out;
    Py_ssize_t count = PyTuple_Size(tuple);
    a->items = count < 0 ? NULL : PyMem_Calloc((size_t)count, a->item_size);
    if (count >= 0 && a->items == NULL) {
        (void)PyErr_NoMemory();
    }
    bool is_read = a->items != NULL;
    for (; is_read && a->count < (size_t)count; a->count++) {
        is_read = a->read(PyTuple_GetItem(tuple, (Py_ssize_t)a->count),
                          (char *)a->items + a->count * a->item_size);
    }
    return is_read;
}

static PyObject *handle_announce(handle *self, PyObject *args)
{
    gb_instance in = {.size = sizeof in};
    array tags = {.read = text_slice, .item_size = sizeof *in.tags};
    array metadata = {.read = read_pair, .item_size = sizeof *in.metadata};
    array checks = {.read = read_check, .item_size = sizeof *in.checks};
    PyObject *result = NULL;
    if (PyArg_ParseTuple(args, "O&O&O&HHHIO&O&O&", text_slice, &in.service, text_slice, &in.id,
                         text_slice, &in.address, &in.port, &in.weight, &in.warning_weight,
                         &in.ttl_ms, read_array, &tags, read_array, &metadata, read_array,
                         &checks) &&
        is_usable(self)) {
        in.tags = tags.items;
        in.tag_count = tags.count;
        in.metadata = metadata.items;
        in.metadata_count = metadata.count;
        in.checks = checks.items;
        in.check_count = checks.count;
        gb_err_info info = {0};
        blocking section = begin_blocking(self);
        gb_err err = gb_node_announce(section.node, &in, &info);
        end_blocking(self, section);
        result = none_or_fail(self, err, info.text);
    }
    PyMem_Free(tags.items);
    PyMem_Free(metadata.items);
    PyMem_Free(checks.items);
    return result;
}

static PyObject *handle_withdraw(handle *self, PyObject *args)
{
    gb_slice id;
    if (!PyArg_ParseTuple(args, "O&", text_slice, &id) || !is_usable(self)) {
        return NULL;
    }
    gb_err_info info = {0};
    blocking section = begin_blocking(self);
    gb_err err = gb_node_withdraw(section.node, id, &info);
    end_blocking(self, section);
    return none_or_fail(self, err, info.text);
}

static PyObject *handle_report_health(handle *self, PyObject *args)
{
    gb_slice id;
    gb_slice check;
    gb_slice output;
    uint8_t health = 0;
    if (!PyArg_ParseTuple(args, "O&O&bO&", text_slice, &id, text_slice, &check, &health, text_slice,
                          &output) ||
        !is_usable(self)) {
        return NULL;
    }
    gb_err_info info = {0};
    blocking section = begin_blocking(self);
    gb_err err = gb_node_report_health(section.node, id, check, health, output, &info);
    end_blocking(self, section);
    return none_or_fail(self, err, info.text);
}

static PyObject *handle_drain_services(handle *self, PyObject *args)
{
    gb_slice name;
    int is_drained = 0;
    if (!PyArg_ParseTuple(args, "O&p", text_slice, &name, &is_drained) || !is_usable(self)) {
        return NULL;
    }
    gb_err_info info = {0};
    blocking section = begin_blocking(self);
    gb_err err = gb_node_drain_services(section.node, name, is_drained != 0, &info);
    end_blocking(self, section);
    return none_or_fail(self, err, info.text);
}

static PyObject *handle_announce_restart(handle *self, PyObject *args)
{
    unsigned grace_ms = 0;
    if (!PyArg_ParseTuple(args, "I", &grace_ms) || !is_usable(self)) {
        return NULL;
    }
    gb_err_info info = {0};
    blocking section = begin_blocking(self);
    gb_err err = gb_node_announce_restart(section.node, grace_ms, &info);
    end_blocking(self, section);
    return none_or_fail(self, err, info.text);
}

static bool visit_instance(void *found, const gb_instance *in)
{
    PyObject *tags = PyList_New(0);
    PyObject *metadata = PyList_New(0);
    PyObject *checks = PyList_New(0);
    /* From here on, `found` owns the three lists. */
    bool is_whole = append(
        found, Py_BuildValue("KNNNNisNNiiNNNii", (unsigned long long)in->revision,
                             to_text(in->service), to_text(in->node), to_text(in->id),
                             to_text(in->host), in->port, gb_health_name(in->health),
                             to_text(in->output), to_text(in->zone), in->weight, in->warning_weight,
                             tags, metadata, checks, (in->flags & GB_INSTANCE_IS_FALLBACK) != 0,
                             (in->flags & GB_INSTANCE_IS_TIMED_OUT) != 0));
    for (uint32_t i = 0; is_whole && i < in->tag_count; i++) {
        is_whole = append(tags, to_text(in->tags[i]));
    }
    for (uint32_t i = 0; is_whole && i < in->metadata_count; i++) {
        const gb_tag *pair = &in->metadata[i];
        is_whole = append(metadata, Py_BuildValue("NN", to_text(pair->key), to_text(pair->value)));
    }
    for (uint32_t i = 0; is_whole && i < in->check_count; i++) {
        const gb_instance_check *c = &in->checks[i];
        is_whole =
            append(checks, Py_BuildValue("NsNNNII", to_text(c->id), gb_health_name(c->health),
                                         to_text(c->output), to_text(c->name), to_text(c->kind),
                                         c->ttl_ms, c->grace_ms));
    }
    return is_whole;
}

static PyObject *handle_instances(handle *self, PyObject *args)
{
    gb_slice service;
    int is_pick = 0;
    gb_slice tag = {0};
    unsigned fallback_ms = 0;
    int allows_timed_out = 0;
    if (!PyArg_ParseTuple(args, "O&p|O&Ip", text_slice, &service, &is_pick, text_slice, &tag,
                          &fallback_ms, &allows_timed_out) ||
        !is_usable(self)) {
        return NULL;
    }
    const gb_pick_options options = {
        .size = sizeof options, .tag = tag, .fallback_ms = fallback_ms};
    int was_enabled = PyGC_Disable();
    PyObject *found = PyList_New(0);
    gb_err err = GB_OK;
    if (found != NULL && allows_timed_out) {
        err = gb_node_pick_allowing_timed_out(self->node, service, &options, visit_instance, found);
    } else if (found != NULL) {
        err = is_pick
                  ? gb_node_pick_instance_with(self->node, service, &options, visit_instance, found)
                  : gb_node_list_instances(self->node, service, visit_instance, found);
    }
    restore_collector(was_enabled);
    if (err != GB_OK || PyErr_Occurred() != NULL) {
        Py_XDECREF(found);
        return err != GB_OK ? fail_on(self, err, "") : NULL;
    }
    return found;
}

PyMethodDef service_methods[] = {
    {"announce", (PyCFunction)handle_announce, METH_VARARGS, NULL},
    {"withdraw", (PyCFunction)handle_withdraw, METH_VARARGS, NULL},
    {"report_health", (PyCFunction)handle_report_health, METH_VARARGS, NULL},
    {"drain_services", (PyCFunction)handle_drain_services, METH_VARARGS, NULL},
    {"announce_restart", (PyCFunction)handle_announce_restart, METH_VARARGS, NULL},
    {"instances", (PyCFunction)handle_instances, METH_VARARGS, NULL},
    {0},
};
