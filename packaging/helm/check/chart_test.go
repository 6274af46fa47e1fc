// Package check renders the Helm chart, without a cluster, and looks at the objects. It also writes the plain manifests, which are the chart
// with its defaults: go test . -update
package check

import (
	"flag"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"
)

var update = flag.Bool("update", false, "write the plain manifests anew")

const (
	chart     = "../quorate"
	manifests = "../../kubernetes/quorate.yaml"
	head      = `# Runs three nodes as one plain server. This file is generated from the Helm chart with its default
# values, which packaging/helm/quorate/values.yaml explains. The image is not published: see
# docs/containers.md. Create the passwords for clients and nodes, then apply this file:
#
#   kubectl create secret generic quorate --from-literal=password="$(openssl rand -hex 24)" --from-literal=nodes="$(openssl rand -hex 24)"
#   kubectl apply -f quorate.yaml
`
)

// render returns the chart's files, as text.
func render(t *testing.T, values map[string]any) map[string]string {
	t.Helper()
	c, err := loader.Load(chart)
	if err != nil {
		t.Fatal(err)
	}
	v, err := util.ToRenderValues(c, values, common.ReleaseOptions{Name: "quorate", Namespace: "default", IsInstall: true}, common.DefaultCapabilities)
	if err != nil {
		t.Fatal(err)
	}
	files, err := engine.Render(c, v)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// objects decodes all objects, by kind and name, and fails for a field that Kubernetes doesn't know.
func objects(t *testing.T, files map[string]string) map[string]any {
	t.Helper()
	all := map[string]any{}
	for name, text := range files {
		for doc := range strings.SplitSeq(text, "\n---\n") {
			var kind struct {
				Kind     string
				Metadata struct{ Name string }
			}
			if strings.TrimSpace(doc) == "" || strings.HasSuffix(name, ".txt") {
				continue
			}
			if err := yaml.Unmarshal([]byte(doc), &kind); err != nil {
				t.Fatalf("%s: %v\n%s", name, err, doc)
			}
			object, known := map[string]any{"Service": &core.Service{}, "ConfigMap": &core.ConfigMap{}, "Secret": &core.Secret{}, "Pod": &core.Pod{},
				"StatefulSet": &apps.StatefulSet{}, "PodDisruptionBudget": &policy.PodDisruptionBudget{}, "ServiceMonitor": &map[string]any{}}[kind.Kind]
			if !known {
				t.Fatalf("%s: this test doesn't know %q", name, kind.Kind)
			}
			if err := yaml.UnmarshalStrict([]byte(doc), object); err != nil {
				t.Errorf("%s: %v\n%s", name, err, doc)
			}
			if bad := validation.IsDNS1035Label(kind.Metadata.Name); bad != nil {
				t.Errorf("%s %s: %s", kind.Kind, kind.Metadata.Name, bad)
			}
			all[kind.Kind+" "+kind.Metadata.Name] = object
		}
	}
	return all
}

func TestPlainManifests(t *testing.T) {
	files := render(t, nil)
	text := head
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if doc := strings.TrimSpace(files[name]); doc != "" && strings.HasSuffix(name, ".yaml") && !strings.Contains(name, "/tests/") {
			text += "---\n" + doc + "\n"
		}
	}
	if *update {
		if err := os.WriteFile(manifests, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	there, err := os.ReadFile(manifests)
	if err != nil {
		t.Fatal(err)
	}
	if string(there) != text {
		t.Error("packaging/kubernetes isn't the chart with its defaults: cd packaging/helm/check && go test . -update")
	}
}

func TestObjects(t *testing.T) {
	for name, values := range map[string]map[string]any{
		"defaults": nil,
		"cluster":  {"cluster": true, "replicas": 6, "spread": "DoNotSchedule", "auth": map[string]any{"password": "a", "nodes": "b"}},
		"all": {
			"tls":     map[string]any{"enabled": true, "existingSecret": "tls", "authClients": "yes"},
			"auth":    map[string]any{"existingSecret": "passwords"},
			"metrics": map[string]any{"serviceMonitor": map[string]any{"enabled": true, "labels": map[string]any{"release": "prometheus"}}},
			"storage": map[string]any{"className": "fast", "size": "1Ti"}, "priorityClassName": "high", "podLabels": map[string]any{"team": "a"},
			"podAnnotations": map[string]any{"a/b": "c: d"}, "nodeSelector": map[string]any{"disk": "ssd"}, "imagePullSecrets": []any{map[string]any{"name": "pull"}},
			"tolerations": []any{map[string]any{"key": "db", "operator": "Exists"}}, "service": map[string]any{"type": "LoadBalancer", "annotations": map[string]any{"x": "y"}},
			"affinity": map[string]any{"nodeAffinity": map[string]any{}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := lint.RunAll(chart, values, "default")
			for _, m := range l.Messages {
				if m.Severity > support.InfoSev {
					t.Error(m)
				}
			}
			all := objects(t, render(t, values))
			set := all["StatefulSet quorate"].(*apps.StatefulSet)
			pod := &core.Pod{ObjectMeta: set.Spec.Template.ObjectMeta, Spec: set.Spec.Template.Spec}
			for _, name := range []string{"Service quorate", "Service quorate-nodes"} {
				for label, value := range all[name].(*core.Service).Spec.Selector {
					if pod.Labels[label] != value {
						t.Errorf("%s doesn't find the pods by %s", name, label)
					}
				}
			}
			if stop := set.Spec.Template.Spec.Containers[0].Lifecycle; stop == nil || !slices.Equal(stop.PreStop.Exec.Command, []string{"sleep", "5"}) {
				t.Error("a pod that is stopped refuses clients whom the service still sends there")
			}
			if monitor, ok := all["ServiceMonitor quorate"].(*map[string]any); ok {
				label, _, _ := unstructured.NestedString(*monitor, "spec", "jobLabel")
				if job := all["Service quorate-nodes"].(*core.Service).Labels[label]; !slices.Equal(jobs(t), []string{job}) {
					t.Errorf("Prometheus has the metrics as job %q, and the alerts are about %q", job, jobs(t))
				}
			}
			for _, p := range []*core.Pod{pod, all["Pod quorate-test"].(*core.Pod)} {
				c := p.Spec.Containers[0]
				volumes := map[string]bool{"data": p == pod}
				for _, v := range p.Spec.Volumes {
					volumes[v.Name] = true
				}
				for _, m := range c.VolumeMounts {
					if !volumes[m.Name] {
						t.Errorf("there is no volume %s", m.Name)
					}
				}
				if !*p.Spec.SecurityContext.RunAsNonRoot || !*c.SecurityContext.ReadOnlyRootFilesystem {
					t.Error("a container isn't restricted")
				}
			}
		})
	}
}

// jobs returns the jobs that the alerts ask for, each once.
func jobs(t *testing.T) (all []string) {
	t.Helper()
	rules, err := os.ReadFile("../../quorate.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`job="([^"]*)"`).FindAllStringSubmatch(string(rules), -1) {
		all = append(all, m[1])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// TestTexts: what somebody writes into a value arrives as it is.
func TestTexts(t *testing.T) {
	for _, text := range []string{`a"b'c`, "{{ .Values.auth }}", "x: y #z", "line\nline: 2\n---\nkind: Pod", "$(POD_NAME)", `\x00 \`, "yes", "0123", " é\t"} {
		all := objects(t, render(t, map[string]any{"auth": map[string]any{"password": text, "nodes": text + "."}, "config": text,
			"priorityClassName": text, "storage": map[string]any{"className": text}}))
		set := all["StatefulSet quorate"].(*apps.StatefulSet)
		got := []string{all["Secret quorate"].(*core.Secret).StringData["password"], all["Secret quorate"].(*core.Secret).StringData["nodes"],
			all["ConfigMap quorate"].(*core.ConfigMap).Data["redis.conf"], set.Spec.Template.Spec.PriorityClassName, *set.Spec.VolumeClaimTemplates[0].Spec.StorageClassName}
		if want := []string{text, text + ".", text, text, text}; !reflect.DeepEqual(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// TestArchiveSettings checks what a pod needs to write to a cloud store and to restore from it.
func TestArchiveSettings(t *testing.T) {
	pod := func(text string) core.PodSpec {
		var values map[string]any
		if err := yaml.Unmarshal([]byte(text), &values); err != nil {
			t.Fatal(err)
		}
		return objects(t, render(t, values))["StatefulSet quorate"].(*apps.StatefulSet).Spec.Template.Spec
	}
	p := pod("{}")
	if c := p.Containers[0]; !slices.Contains(c.Env, core.EnvVar{Name: "TMPDIR", Value: "/tmp"}) ||
		!reflect.DeepEqual(c.VolumeMounts[1], core.VolumeMount{Name: "tmp", MountPath: "/tmp"}) || p.Volumes[0].Name != "tmp" || p.Volumes[0].EmptyDir == nil {
		t.Errorf("TMPDIR is not writable: %+v", p)
	}
	p = pod(`
tls: {enabled: true, existingSecret: tls}
serviceAccountName: archiver
tmpVolume: {persistentVolumeClaim: {claimName: scratch}}
extraEnv: [{name: AWS_REGION, value: "a: b"}]
extraEnvFrom: [{secretRef: {name: keys}}]
extraVolumes: [{name: google, secret: {secretName: account}}]
extraVolumeMounts: [{name: google, mountPath: /etc/google}]`)
	c := p.Containers[0]
	got := []any{p.ServiceAccountName, p.Volumes[0].EmptyDir == nil, p.Volumes[0].PersistentVolumeClaim.ClaimName, c.Env[len(c.Env)-1].Value,
		c.EnvFrom[0].SecretRef.Name, p.Volumes[len(p.Volumes)-1].Secret.SecretName, c.VolumeMounts[len(c.VolumeMounts)-1].MountPath}
	if want := []any{"archiver", true, "scratch", "a: b", "keys", "account", "/etc/google"}; !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// TestProbes checks that updates wait for /ready and the Service follows /health, with every TLS
// setting, and that no probe restarts a node that is only waiting.
func TestProbes(t *testing.T) {
	for _, auth := range []string{"", "no", "optional", "yes"} {
		values := map[string]any{}
		if auth != "" {
			values["tls"] = map[string]any{"enabled": true, "existingSecret": "tls", "authClients": auth}
		}
		c := objects(t, render(t, values))["StatefulSet quorate"].(*apps.StatefulSet).Spec.Template.Spec.Containers[0]
		for path, p := range map[string]*core.Probe{"/ready": c.StartupProbe, "/health": c.ReadinessProbe} {
			ok := p.HTTPGet != nil && p.HTTPGet.Path == path
			if auth == "yes" { // The kubelet has no client certificate.
				ok = p.Exec != nil && slices.Contains(p.Exec.Command, "http://127.0.0.1:26379"+path)
			}
			if !ok {
				t.Errorf("authClients %q: the probe does not request %s: %v", auth, path, p)
			}
		}
		if c.StartupProbe.FailureThreshold < 1e9 || c.LivenessProbe.TCPSocket == nil {
			t.Errorf("authClients %q: a probe can restart a node that waits for a majority", auth)
		}
	}
}
