// This empty file allows the declarations in methods.go to have no body.
