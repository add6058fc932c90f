/* SPDX-License-Identifier: Apache-2.0 */
/* module.c: puts the module together. */
#include "native.h"

#include <goferbroke/version.h>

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
    if (!bytes_slice(name, &group)) {
        return NULL;
    }
    return PyLong_FromUnsignedLongLong(gb_watch_bit(GB_LANE_USER, group));
}

static PyObject *shared_watch_bit(PyObject *module, PyObject *unused)
{
    (void)module;
    (void)unused;
    return PyLong_FromUnsignedLongLong(gb_shared_watch_bit());
}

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
    {"shared_watch_bit", shared_watch_bit, METH_NOARGS, NULL},
    {0},
};

static PyModuleDef definition = {
    .m_base = PyModuleDef_HEAD_INIT,
    .m_name = "goferbroke._native",
    .m_size = -1,
    .m_methods = functions,
};

static bool add_methods(PyObject *type, PyMethodDef *methods)
{
    bool is_added = true;
    for (; is_added && methods->ml_name != NULL; methods++) {
        PyObject *method = PyDescr_NewMethod((PyTypeObject *)type, methods);
        is_added = method != NULL && PyObject_SetAttrString(type, methods->ml_name, method) == 0;
        Py_XDECREF(method);
    }
    return is_added;
}

PyMODINIT_FUNC PyInit__native(void)
{
    if (pthread_atfork(NULL, NULL, note_fork) != 0) {
        return PyErr_NoMemory();
    }
    PyObject *module = PyModule_Create(&definition);
    PyObject *type = module == NULL ? NULL : PyType_FromSpec(&handle_spec);
    if (type == NULL || !add_methods(type, value_methods) || !add_methods(type, call_methods) ||
        !add_methods(type, monitoring_methods) || !add_methods(type, shared_methods) ||
        !add_methods(type, service_methods) ||
        PyModule_AddFunctions(module, placement_functions) != 0 ||
        PyModule_AddObjectRef(module, "Handle", type) != 0 ||
        PyModule_AddStringConstant(module, "VERSION", gb_version_string()) != 0) {
        Py_CLEAR(module);
    }
    Py_XDECREF(type);
    return module;
}
