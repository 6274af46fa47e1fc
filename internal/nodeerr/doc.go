// Package nodeerr declares the errors of cluster coordination that one node returns to another.
//
// Package peer assigns each of them a code, so that [errors.Is] recognizes it at the caller. They
// are declared here because peer cannot import the packages that return them. Registering them from
// those packages would also work, but would scatter the codes, which are part of the wire format.
//
// Releases before 0.7.0 match the texts, so the texts must not change.
package nodeerr
