/* SPDX-License-Identifier: Apache-2.0 */
/* placement.c: shard assignment, which needs no node. */
#include "native.h"

#include <goferbroke/placement.h>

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

PyMethodDef placement_functions[] = {
    {"shard_of", shard_of, METH_VARARGS, NULL},
    {"assign_shards", assign_shards, METH_VARARGS, NULL},
    {0},
};
