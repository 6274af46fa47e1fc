package plan

import (
	"encoding/json"
	"strings"
	"testing"
)

func edited(t *testing.T, was *Settings, body string, owner bool) (*Settings, string) {
	t.Helper()
	fields := map[string]json.RawMessage{}
	if err := json.Unmarshal([]byte(body), &fields); err != nil {
		t.Fatal(err)
	}
	is, problem := was.Edit(fields, owner, func(below int) int { return below / 3 }, at("2026-12-23 12:00:00"))
	if problem != nil {
		if strings.Contains(problem.Text, "hush") {
			t.Errorf("%s: the answer has a secret: %s", body, problem.Text)
		}
		return nil, problem.Code + ": " + problem.Text
	}
	return is, ""
}

const s3 = `{"type":"s3","bucket_name":"b","subdir":"orders/new","access_key_id":"key","secret_access_key":"hu/sh+hush"}`

// TestEdit: which settings follow from the fields of a request, and what is wrong with others.
func TestEdit(t *testing.T) {
	for _, one := range []struct {
		body    string
		owner   bool
		want    Settings // but for the location
		problem string
	}{
		{body: `{"backup_location":` + s3 + `}`, want: Settings{On: true, Interval: day, Offset: day / 3}},
		{body: `{"backup_location":"ftp://ann:hush@vault/x","backup":false}`},
		{body: `{"backup":true,"backup_interval":3600,"backup_interval_offset":60,"backup_history":7,"backup_location":` + s3 + `}`, want: Settings{On: true, Interval: 3600, Offset: 60, History: 7}},
		{body: `{"backup":true}`, problem: "missing_backup_location"},
		{body: `{"backup":"yes"}`, problem: "backup: "},
		{body: `{"backup_location":"x","backup_interval":1}`, problem: "backup_interval: 1 must be between 300"},
		{body: `{"backup_location":"x","backup_interval":3600,"backup_interval_offset":3600}`, problem: "less than backup_interval"},
		{body: `{"backup_location":"x","backup_history":-1}`, problem: "backup_history"},
		{body: `{"backup_location":"x","backup_recipient":"AGE-SECRET-KEY-hush"}`, problem: "backup_recipient"},
		{body: `{"backup_location":"monday"}`, want: Settings{On: true, Interval: day, Offset: day / 3}},
		{body: `{"backup_location":"/mnt/x"}`, problem: "Only the system user running a manager"},
		{body: `{"backup_location":"/mnt/x"}`, owner: true, want: Settings{On: true, Interval: day, Offset: day / 3}},
		{body: `{"backup_location":"../x"}`, owner: true, problem: "must be an absolute path, or a path below"},
		{body: `{"backup_location":"s3://b/x"}`, problem: "missing"},
		{body: `{"backup_location":"s3://b/x"}`, owner: true, want: Settings{On: true, Interval: day, Offset: day / 3}},
		{body: `{"backup_location":"sftp://ann:hush@vault/x?key=/root/.ssh/id_rsa"}`, problem: "refers to a local file"},
		{body: `{"backup_location":"s3://k:hush@b/x\ny"}`, problem: "character"},
		{body: `{"backup_location":"ftp://../../../etc/cron.d"}`, problem: `must not contain ".."`},
		{body: `{"backup_location":"ftp://h/x/../../../../../etc"}`, problem: `must not contain ".."`},
		{body: `{"backup_location":"s3://k:hush@b/x?endpoint=http://h/../../../../../../etc"}`, problem: `must not contain ".."`},
		{body: `{"backup_location":{"type":"s3","bucket_name":"b","subdir":"../../../../etc","access_key_id":"k","secret_access_key":"hush"}}`, problem: `must not contain ".."`},
		{body: `{"backup_location":{"type":"mount_point","path":"x","filename":"../../../etc/shadow"}}`, problem: "filename"},
		{body: `{"backup_location":{"type":"swift","container":"c"}}`, problem: "swift"},
		{body: `{"backup_location":{"type":"s3","bucket_name":"b","colour":"red"}}`, problem: "object such as"},
		{body: `{"backup_location":{"type":"s3","bucket_name":"b","path":"x"}}`, problem: "path is not valid for the type s3"},
		{body: `{"backup_location":{"type":"s3"}}`, problem: "bucket_name is required"},
		{body: `{"backup_location":{"type":"s3","bucket_name":"b","access_key_id":"k","secret_access_key":"***"}}`, problem: "password or key is missing"},
		{body: `{"backup_location":{"type":"abs","container":"c","account_name":"a"}}`, problem: "sas_token"},
		{body: `{"backup_location":{"type":"gs","bucket_name":"b"}}`, problem: "private_key"},
		{body: `{"backup_location":"/mnt/x","backup_continuous":true}`, owner: true, want: Settings{On: true, Interval: day, Offset: day / 3, Continuous: true, ContinuousSince: at("2026-12-23 12:00:00")}},
		{body: `{"backup_location":"s3://b/x","backup_continuous":true}`, owner: true, want: Settings{On: true, Interval: day, Offset: day / 3, Continuous: true, ContinuousSince: at("2026-12-23 12:00:00")}},
		{body: `{"backup_location":"s3://k:hush@b/x","backup_continuous":true}`, want: Settings{On: true, Interval: day, Offset: day / 3, Continuous: true, ContinuousSince: at("2026-12-23 12:00:00")}},
		{body: `{"backup_location":"sftp://k:hush@h/x","backup_continuous":true}`, problem: "Only the system user running a manager"},
		{body: `{"backup_location":"monday","backup_continuous":true}`, problem: "a path must be absolute"},
		{body: `{"backup_location":[1]}`, problem: "object such as"},
	} {
		is, problem := edited(t, &Settings{}, one.body, one.owner)
		if (problem == "") != (one.problem == "") || !strings.Contains(problem, one.problem) {
			t.Errorf("%s: %q, want %q", one.body, problem, one.problem)
		}
		if is == nil || one.problem != "" {
			continue
		}
		if is.Location, is.Since = nil, one.want.Since; *is != one.want {
			t.Errorf("%s: %+v", one.body, is)
		}
	}
}

// TestMasked: an answer has no secret, and a request that brings it back changes nothing; with a secret left out nobody else gets it.
func TestMasked(t *testing.T) {
	for _, place := range []string{s3, `"s3://key:hush@b/orders?endpoint=https://127.0.0.1:1&region=x"`, `"ftp://ann:hu:sh@h/x"`, `"https://h/x?token=hush"`,
		`{"type":"sftp","sftp_url":"sftp://ann@h:22/x","key":"hush"}`, `{"type":"abs","container":"c","account_name":"a","sas_token":"hush"}`,
		`{"type":"gs","bucket_name":"b","client_email":"a@b","private_key":"hush"}`} {
		was, problem := edited(t, &Settings{}, `{"backup_location":`+place+`}`, false)
		if problem != "" {
			t.Errorf("%s: %s", place, problem)
			continue
		}
		b, err := json.Marshal(was.Location.Masked())
		if err != nil || strings.Contains(string(b), "hu") || !strings.Contains(string(b), hidden) {
			t.Errorf("%s: %s", place, b)
		}
		if text := was.Differs(&Settings{}); strings.Contains(text, "hu") || !strings.Contains(text, "backup_location") {
			t.Errorf("%s: the log has %s", place, text)
		}
		is, problem := edited(t, was, `{"backup_location":`+string(b)+`,"backup_history":3}`, false)
		if problem != "" || *is.Location != *was.Location || is.History != 3 {
			t.Errorf("%s: brought back: %s", b, problem)
		}
		elsewhere := strings.NewReplacer("@h", "@evil", `"b"`, `"evil"`, `"c"`, `"evil"`, "@b/", "@evil/", "//h/", "//evil/").Replace(string(b))
		if is, problem := edited(t, was, `{"backup_location":`+elsewhere+`}`, false); !strings.Contains(problem, "password or key is missing") {
			t.Errorf("%s: %+v, %s", elsewhere, is, problem)
		}
	}
}

// TestPlace: what the program gets for a location, and that it is in files for nobody else.
func TestPlace(t *testing.T) {
	for _, one := range []struct{ location, text, file string }{
		{s3, "s3://key:hu%2Fsh%2Bhush@b/orders/new", ""},
		{`{"type":"s3","bucket_name":"b","access_key_id":"k","secret_access_key":"s","region_name":"eu-1"}`, "s3://k:s@b/?region=eu-1", ""},
		{`{"type":"sftp","sftp_url":"sftp://ann@h/x","key":"PEM"}`, "sftp://ann@h/x?key=%2Fsecret%2Fsftp.key", "sftp.key"},
		{`{"type":"abs","container":"c","subdir":"a b","account_name":"acc","sas_token":"?sv=1&sig=x%2F"}`, "az://acc:sv%3D1%26sig%3Dx%252F@c/a%20b", ""},
		{`{"type":"gs","bucket_name":"b","client_email":"a@b","private_key":"PEM"}`, "gs://b/?credentials=%2Fsecret%2Fgoogle.json", "google.json"},
		{`"monday/x"`, "/m/backups/monday/x", ""},
		{`"/mnt/x"`, "/mnt/x", ""},
	} {
		l, problem := ReadLocation(json.RawMessage(one.location), nil, true)
		if problem != nil {
			t.Errorf("%s: %s", one.location, problem.Text)
			continue
		}
		if p := l.Place("/secret/", "/m/backups"); p.Text != one.text || one.file != "" && p.Files[one.file] == "" {
			t.Errorf("%s: %+v", one.location, p)
		}
	}
	p := &Place{Text: "s3://k:s@b/x/?region=y"}
	if p.Below("a b.rdb"); p.Text != "s3://k:s@b/x/a%20b.rdb?region=y" {
		t.Error(p.Text)
	}
}
