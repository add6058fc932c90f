// SPDX-License-Identifier: Apache-2.0

package mirror

import "regexp"

// ServiceNameRule begins the error for a name that IsServiceName refuses.
const ServiceNameRule = "a service's name has 1 to 63 letters, digits, underscores and inner hyphens"

var serviceName = regexp.MustCompile(`^\w([\w-]{0,61}\w)?$`)

// IsServiceName reports whether a node lets an instance have that service.
func IsServiceName(name string) bool { return serviceName.MatchString(name) }
