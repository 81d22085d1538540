// Package kubernetes runs kvd as a StatefulSet, and a hunt as an Indexed Job. Its test is a separate module, because it
// imports Kubernetes.
package kubernetes

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/apis/apps"
	_ "k8s.io/kubernetes/pkg/apis/apps/install"
	"k8s.io/kubernetes/pkg/apis/batch"
	_ "k8s.io/kubernetes/pkg/apis/batch/install"
	"k8s.io/kubernetes/pkg/apis/core"
	_ "k8s.io/kubernetes/pkg/apis/core/install"
	"k8s.io/kubernetes/pkg/apis/policy"
	_ "k8s.io/kubernetes/pkg/apis/policy/install"
	"k8s.io/kubernetes/pkg/registry/apps/statefulset"
	"k8s.io/kubernetes/pkg/registry/batch/job"
	"k8s.io/kubernetes/pkg/registry/core/configmap"
	"k8s.io/kubernetes/pkg/registry/core/persistentvolumeclaim"
	"k8s.io/kubernetes/pkg/registry/core/service"
	"k8s.io/kubernetes/pkg/registry/policy/poddisruptionbudget"
)

// create decodes and validates an object as an API server does.
func create(text []byte) (runtime.Object, error) {
	codecs := serializer.NewCodecFactory(legacyscheme.Scheme, serializer.EnableStrict)
	obj, kind, err := codecs.UniversalDecoder().Decode(text, nil, nil)
	if err != nil {
		return nil, err
	}
	var strategy rest.RESTCreateStrategy
	switch obj := obj.(type) {
	case *batch.Job:
		strategy = job.Strategy
	case *core.PersistentVolumeClaim:
		strategy = persistentvolumeclaim.Strategy
	case *apps.StatefulSet:
		strategy = statefulset.Strategy
	case *core.Service:
		strategy = service.Strategy
		if obj.Spec.ClusterIP != "" { // the API server's storage does this before it validates
			obj.Spec.ClusterIPs = []string{obj.Spec.ClusterIP}
		}
	case *core.ConfigMap:
		strategy = configmap.Strategy
	case *policy.PodDisruptionBudget:
		strategy = poddisruptionbudget.Strategy
	default:
		return nil, fmt.Errorf("an unexpected %T", obj)
	}
	rest.FillObjectMetaSystemFields(obj.(metav1.Object))
	ctx := request.WithNamespace(request.NewContext(), metav1.NamespaceDefault)
	ctx = request.WithRequestInfo(ctx, &request.RequestInfo{APIGroup: kind.Group, APIVersion: kind.Version})
	if err := rest.BeforeCreate(strategy, ctx, obj); err != nil {
		return nil, err
	}
	if warnings := strategy.WarningsOnCreate(ctx, obj); len(warnings) > 0 {
		return nil, fmt.Errorf("warnings: %q", warnings)
	}
	return obj, nil
}

// objects returns the YAML documents in a file.
func objects(t *testing.T, name string) (texts [][]byte) {
	file, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for docs := yaml.NewDocumentDecoder(file); ; {
		buf := make([]byte, 1<<16)
		n, err := docs.Read(buf)
		if errors.Is(err, io.EOF) {
			return texts
		}
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, buf[:n])
	}
}

// An API server accepts the manifests, and each pod of the hunt is given the number of shards.
func TestManifests(t *testing.T) {
	hunt := 0
	for _, name := range []string{"hunt.yaml", "merge.yaml"} {
		for _, text := range objects(t, name) {
			obj, err := create(text)
			if err != nil {
				t.Errorf("%s: %v", name, err)
				continue
			}
			j, ok := obj.(*batch.Job)
			if !ok || j.Spec.CompletionMode == nil || *j.Spec.CompletionMode != batch.IndexedCompletion {
				continue
			}
			hunt++
			for _, v := range j.Spec.Template.Spec.Containers[0].Env {
				if v.Name == "JOB_COMPLETIONS" && v.Value == fmt.Sprint(*j.Spec.Completions) {
					hunt++
				}
			}
		}
	}
	if hunt != 2 {
		t.Error("there is no Indexed Job whose JOB_COMPLETIONS are its completions")
	}
}

// store holds the objects of kvd.yaml.
type store struct {
	set      *apps.StatefulSet
	files    map[string]string
	services map[string]*core.Service
	budget   *policy.PodDisruptionBudget
}

func createStore(t *testing.T) *store {
	s := &store{services: map[string]*core.Service{}}
	for _, text := range objects(t, "kvd.yaml") {
		obj, err := create(text)
		switch obj := obj.(type) {
		case nil:
			t.Fatal(err)
		case *apps.StatefulSet:
			s.set = obj
			if _, err := create(bytes.Replace(text, []byte("Policy: Parallel"), []byte("Policy: Together"), 1)); err == nil {
				t.Error("an invalid StatefulSet was taken")
			}
		case *core.Service:
			s.services[obj.Name] = obj
		case *core.ConfigMap:
			s.files = obj.Data
		case *policy.PodDisruptionBudget:
			s.budget = obj
		}
	}
	return s
}

// An API server accepts the manifests of kvd, and the founders are exactly the pods, under the names that DNS gives
// them before they are ready.
func TestStatefulSet(t *testing.T) {
	s := createStore(t)
	set := s.set
	if len(s.files) != int(set.Spec.Replicas) {
		t.Errorf("there are %d files for %d pods", len(s.files), set.Spec.Replicas)
	}
	for i := range set.Spec.Replicas {
		id := set.Spec.Ordinals.Start + i
		pod := fmt.Sprintf("%s-%d", set.Name, id)
		if !strings.HasPrefix(s.files[pod+".toml"], fmt.Sprintf("id = %d\n", id)) {
			t.Errorf("pod %s has no file with its id", pod)
		}
		member := fmt.Sprintf(`"%d=%s.%s:7000,%[2]s.%[3]s:8000"`, id, pod, set.Spec.ServiceName)
		for name, file := range s.files {
			if !strings.Contains(file, member) {
				t.Errorf("%s lacks the founder %s", name, member)
			}
		}
	}

	peers := s.services[set.Spec.ServiceName]
	if peers == nil || peers.Spec.ClusterIP != core.ClusterIPNone || !peers.Spec.PublishNotReadyAddresses ||
		set.Spec.PodManagementPolicy != apps.ParallelPodManagement {
		t.Error("the pods would wait for each other to be ready")
	}
	if s.services["kvd"].Spec.SessionAffinity != core.ServiceAffinityClientIP {
		t.Error("a client's connections would reach several replicas, and only one knows its SCAN cursor")
	}
}

// Only an eviction stops a healthy pod, and the budget allows that only while the others are ready.
func TestNoControllerTakesTheQuorum(t *testing.T) {
	s := createStore(t)
	if got := s.set.Spec.UpdateStrategy.Type; got != apps.OnDeleteStatefulSetStrategyType {
		t.Errorf("the update strategy is %s, which deletes a pod while one with a lower ordinal is down", got)
	}

	budget := s.budget.Spec
	if budget.MaxUnavailable.IntValue() != 1 || !maps.Equal(budget.Selector.MatchLabels, s.set.Spec.Template.Labels) {
		t.Errorf("the budget is %+v, want one unavailable pod of the StatefulSet", budget)
	}
}

// Go's runtime exits with 2, and a signal ends a process with more than 128. Another pod must then resume the shard.
func TestHuntRetriesACrash(t *testing.T) {
	obj, err := create(objects(t, "hunt.yaml")[1])
	if err != nil {
		t.Fatal(err)
	}
	crash := func(code int32) bool { return code == 2 || code > 128 }
	for _, rule := range obj.(*batch.Job).Spec.PodFailurePolicy.Rules {
		if codes := rule.OnExitCodes; codes != nil && slices.ContainsFunc(codes.Values, crash) {
			t.Errorf("the exit codes %v cause %s", codes.Values, rule.Action)
		}
	}
}

// The validation that TestManifests relies on does refuse invalid manifests.
func TestRefusals(t *testing.T) {
	text := objects(t, "hunt.yaml")[1]
	for _, c := range [][2]string{
		{"completions: 8", "completion: 8"},
		{"completions: 8", "completions: -8"},
		{"action: FailIndex", "action: Forget"},
		{"  backoffLimitPerIndex: 3\n", ""}, // FailIndex needs it
		{"name: simrun\n", "name: Simrun\n"},
	} {
		other := bytes.Replace(text, []byte(c[0]), []byte(c[1]), 1)
		if bytes.Equal(other, text) {
			t.Errorf("hunt.yaml has no %q", c[0])
		} else if _, err := create(other); err == nil {
			t.Errorf("%q was taken", c[1])
		}
	}
}
