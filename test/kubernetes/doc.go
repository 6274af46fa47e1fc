// Package kubernetes tests the Helm chart on a Kubernetes cluster that it starts on the local
// machine. Run it with "make kubernetes".
package kubernetes
