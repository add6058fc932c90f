/* SPDX-License-Identifier: Apache-2.0 */
/* monitoring.c: problems, statistics and metrics. */
#include "native.h"

#include <goferbroke/monitoring.h>
#include <stdlib.h>

static bool visit_problem(void *problems, const gb_problem *problem)
{
    return append(problems,
                  Py_BuildValue("NINNNL", to_text(problem->code), (unsigned)problem->severity,
                                to_text(problem->message), to_text(problem->detail),
                                to_text(problem->advice), (long long)problem->since_ms));
}

static PyObject *handle_problems(handle *self, PyObject *unused)
{
    (void)unused;
    if (!is_usable(self)) {
        return NULL;
    }
    int was_enabled = PyGC_Disable();
    PyObject *problems = PyList_New(0);
    gb_err err = problems == NULL ? GB_OK : gb_node_problems(self->node, visit_problem, problems);
    restore_collector(was_enabled);
    if (err != GB_OK || PyErr_Occurred() != NULL) {
        Py_XDECREF(problems);
        return err == GB_OK ? NULL : fail_on(self, err, "");
    }
    return problems;
}

/* Returns the fields of _monitoring.Statistics by name. */
static PyObject *handle_statistics(handle *self, PyObject *unused)
{
    (void)unused;
    if (!is_usable(self)) {
        return NULL;
    }
    gb_engine_stats stats;
    gb_node_read_stats(self->node, &stats);
#define COUNT(field)                                                                               \
    {                                                                                              \
#field, stats.field                                                                        \
    }
    const struct {
        const char *name;
        uint64_t value;
    } counts[] = {
        COUNT(rounds),
        COUNT(exchanges_begun),
        COUNT(exchanges_answered),
        COUNT(frames_received),
        COUNT(frames_sent),
        COUNT(bytes_received),
        COUNT(bytes_sent),
        COUNT(deltas_received),
        COUNT(deltas_applied),
        COUNT(deltas_sent),
        COUNT(deltas_duplicate),
        COUNT(gaps),
        COUNT(prunes_sent),
        COUNT(grafts_sent),
        COUNT(resets_received),
        COUNT(bulk_bytes_received),
        COUNT(dials),
        COUNT(dials_failed),
        COUNT(probes),
        COUNT(protocol_errors),
        COUNT(rejects_sent),
        COUNT(pacing_waits),
        COUNT(links_open),
        COUNT(links_all),
        COUNT(clients),
        COUNT(members_alive),
        COUNT(members_suspect),
        COUNT(members_dead),
        COUNT(members_left),
        COUNT(queued_bytes),
        COUNT(map_hash),
        COUNT(map_bytes),
        COUNT(map_keys),
        COUNT(pending_count),
    };
#undef COUNT
    PyObject *fields = Py_BuildValue("{sdsdsO}", "admitted_rate", (double)stats.tau_micro / 1e6,
                                     "offered_rate", (double)stats.rho_micro / 1e6, "is_pacing",
                                     stats.is_pacing ? Py_True : Py_False);
    for (size_t i = 0; fields != NULL && i < sizeof counts / sizeof counts[0]; i++) {
        PyObject *value = PyLong_FromUnsignedLongLong(counts[i].value);
        if (value == NULL || PyDict_SetItemString(fields, counts[i].name, value) != 0) {
            Py_CLEAR(fields);
        }
        Py_XDECREF(value);
    }
    return fields;
}

static PyObject *handle_metrics(handle *self, PyObject *has_process)
{
    if (!is_usable(self)) {
        return NULL;
    }
    uint32_t flags = has_process == Py_True ? GB_METRICS_PROCESS : 0;
    char *text = NULL;
    size_t size = 32768;
    gb_err err = GB_ETOOBIG;
    blocking section = begin_blocking(self);
    for (int tries = 0; tries < 4 && err == GB_ETOOBIG; tries++) {
        size_t capacity = 2 * size;
        free(text);
        text = malloc(capacity);
        err =
            text == NULL ? GB_ENOMEM : gb_node_metrics(section.node, flags, text, capacity, &size);
    }
    end_blocking(self, section);
    PyObject *result = err == GB_OK ? to_text(gb_slice_make(text, size)) : fail_on(self, err, "");
    free(text);
    return result;
}

PyMethodDef monitoring_methods[] = {
    {"problems", (PyCFunction)handle_problems, METH_NOARGS, NULL},
    {"statistics", (PyCFunction)handle_statistics, METH_NOARGS, NULL},
    {"metrics", (PyCFunction)handle_metrics, METH_O, NULL},
    {0},
};
