// SPDX-License-Identifier: Apache-2.0

package follow

import (
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

// Status is a copy's age in a form for JSON, such as {"current":false,"age_seconds":12.5}.
type Status struct {
	IsCurrent  bool     `json:"current"`
	AgeSeconds *float64 `json:"age_seconds"` // nil while Age is Never
}

func statusOf(age time.Duration) Status {
	if age == Never {
		return Status{}
	}
	seconds := age.Seconds()
	return Status{IsCurrent: age == 0, AgeSeconds: &seconds}
}

// unfollowed takes the place of a zero value's Copy, whose promoted methods would panic.
var unfollowed Copy = mirror.New[any](func() {})

func orUnfollowed(c Copy) Copy {
	if c == nil {
		return unfollowed
	}
	return c
}

// Age implements Copy.
func (g Group) Age() time.Duration { return orUnfollowed(g.Copy).Age() }

// Changed implements Copy.
func (g Group) Changed() <-chan struct{} { return orUnfollowed(g.Copy).Changed() }

// Close implements Copy.
func (g Group) Close() error { return orUnfollowed(g.Copy).Close() }

// Status returns Age in a form for JSON.
func (g Group) Status() Status { return statusOf(g.Age()) }

// Age implements Copy.
func (v Value[T]) Age() time.Duration { return orUnfollowed(v.Copy).Age() }

// Changed implements Copy.
func (v Value[T]) Changed() <-chan struct{} { return orUnfollowed(v.Copy).Changed() }

// Close implements Copy.
func (v Value[T]) Close() error { return orUnfollowed(v.Copy).Close() }

// Status returns Age in a form for JSON.
func (v Value[T]) Status() Status { return statusOf(v.Age()) }

// Age implements Copy.
func (s Service) Age() time.Duration { return orUnfollowed(s.Copy).Age() }

// Changed implements Copy.
func (s Service) Changed() <-chan struct{} { return orUnfollowed(s.Copy).Changed() }

// Close implements Copy.
func (s Service) Close() error { return orUnfollowed(s.Copy).Close() }

// Status returns Age in a form for JSON.
func (s Service) Status() Status { return statusOf(s.Age()) }
