// SPDX-License-Identifier: Apache-2.0

package goferbroke

// #include <goferbroke/goferbroke.h>
import "C"

import "runtime/cgo"

//export goferbrokeVisitRecord
func goferbrokeVisitRecord(visitor C.uintptr_t, record *C.gb_record) {
	cgo.Handle(visitor).Value().(func(*C.gb_record))(record)
}

//export goferbrokeVisitMember
func goferbrokeVisitMember(visitor C.uintptr_t, member *C.gb_member) {
	cgo.Handle(visitor).Value().(func(*C.gb_member))(member)
}

//export goferbrokeVisitShared
func goferbrokeVisitShared(visitor C.uintptr_t, value *C.gb_shared_value) {
	cgo.Handle(visitor).Value().(func(*C.gb_shared_value))(value)
}

//export goferbrokeVisitProblem
func goferbrokeVisitProblem(visitor C.uintptr_t, problem *C.gb_problem) {
	cgo.Handle(visitor).Value().(func(*C.gb_problem))(problem)
}

//export goferbrokeVisitInstance
func goferbrokeVisitInstance(visitor C.uintptr_t, instance *C.gb_instance) {
	cgo.Handle(visitor).Value().(func(*C.gb_instance))(instance)
}
