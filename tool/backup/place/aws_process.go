package place

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// runCredentialProcess runs the credential_process of an AWS profile, without a shell, and returns
// the credentials that it prints. Errors quote neither its arguments nor its output, because both
// may contain secrets.
func runCredentialProcess(ctx context.Context, line string) (credentials.Value, error) {
	args, err := splitCommand(line)
	if err != nil {
		return credentials.Value{}, err
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.WaitDelay = time.Second // a child of the program may keep its output open
	out, err := cmd.Output()
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		// Such programs usually call a network service, so a failure may be temporary.
		return credentials.Value{}, temporaryError{fmt.Errorf("credential_process %s failed: %w; run it by hand to see why", args[0], err)}
	}
	var printed awsTemporaryKeys
	if json.Unmarshal(out, &printed) != nil || !printed.complete() {
		return credentials.Value{}, fmt.Errorf("invalid output of credential_process %s: expected JSON with AccessKeyId and SecretAccessKey", args[0])
	}
	return printed.value(), nil
}

// splitCommand splits a command line at white space outside quotes. As in the AWS CLI, a backslash
// escapes the next character, except on Windows.
func splitCommand(line string) (args []string, err error) {
	if info, err := os.Stat(line); err == nil && !info.IsDir() {
		return []string{line}, nil // the INI parser removes the quotes around a lone path
	}
	var word strings.Builder
	var quote rune
	inWord, escaped := false, false
	for _, r := range line + " " {
		switch {
		case escaped:
			if quote == '"' && r != '"' && r != '\\' {
				word.WriteByte('\\')
			}
			word.WriteRune(r)
			escaped = false
		case r == '\\' && quote != '\'' && runtime.GOOS != "windows":
			escaped, inWord = true, true
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\''):
			quote, inWord = r, true
		case quote != 0 || r != ' ' && r != '\t':
			word.WriteRune(r)
			inWord = true
		case inWord:
			args, inWord = append(args, word.String()), false
			word.Reset()
		}
	}
	if inWord || len(args) == 0 {
		return nil, errors.New("invalid credential_process: expected a program and its arguments, with every quote closed")
	}
	return args, nil
}
