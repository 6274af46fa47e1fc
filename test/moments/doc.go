// Package moments tests point-in-time recovery. The log archive must reproduce a server's data at
// any restore point, whatever operations were in progress at that time.
package moments
