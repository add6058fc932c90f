/* SPDX-License-Identifier: Apache-2.0 */
/* convert.c: errors and values between C and Python. */
#include "native.h"

PyObject *fail(gb_err code, const char *text)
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

PyObject *fail_on(const handle *self, gb_err code, const char *text)
{
    return fail(code,
                code == GB_ECLOSED && self->stop_reason[0] != '\0' ? self->stop_reason : text);
}

PyObject *none_or_fail(const handle *self, gb_err code, const char *text)
{
    return code == GB_OK ? Py_NewRef(Py_None) : fail_on(self, code, text);
}

/* Converters for "O&". The slice is borrowed from an immutable argument. */
int text_slice(PyObject *object, void *out)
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

int bytes_slice(PyObject *object, void *out)
{
    char *bytes = NULL;
    Py_ssize_t size = 0;
    int status = PyBytes_AsStringAndSize(object, &bytes, &size);
    *(gb_slice *)out = gb_slice_make(bytes, (size_t)size);
    return status == 0;
}

PyObject *to_text(gb_slice slice)
{
    return PyUnicode_DecodeUTF8((const char *)slice.base, (Py_ssize_t)slice.len, "replace");
}

PyObject *to_bytes(gb_slice slice)
{
    return PyBytes_FromStringAndSize((const char *)slice.base, (Py_ssize_t)slice.len);
}

/* A group or key may hold any bytes. name_bytes in _shared.py is the inverse. */
static PyObject *to_name(gb_slice slice)
{
    return PyUnicode_DecodeUTF8((const char *)slice.base, (Py_ssize_t)slice.len, "surrogateescape");
}

PyObject *to_record(const gb_record *record)
{
    if (record == NULL) {
        return Py_NewRef(Py_None);
    }
    gb_delta delta;
    gb_record_view(record, &delta);
    return Py_BuildValue("NNiN", to_name(delta.group), to_name(delta.key), (int)delta.type,
                         to_bytes(delta.value));
}

bool append(PyObject *list, PyObject *item)
{
    bool is_appended = item != NULL && PyList_Append(list, item) == 0;
    Py_XDECREF(item);
    return is_appended;
}

void restore_collector(int was_enabled)
{
    if (was_enabled) {
        (void)PyGC_Enable();
    }
}
