#!/bin/sh
# Runs a gstate command on the volume of a stopped member of kubernetes.yaml, and prints its output.
# The command runs in a temporary pod with the member's name, settings and certificates, in kubectl's
# current namespace. The StatefulSet must be scaled to 0.
set -eu

[ $# -ge 2 ] || { echo "usage: $0 POD COMMAND [ARGUMENT...]" >&2; exit 2; }
pod=$1
shift
replicas=$(kubectl get statefulset gstate -o jsonpath='{.spec.replicas}')
[ "$replicas" = 0 ] || { echo "stop the members first: kubectl scale statefulset/gstate --replicas=0" >&2; exit 1; }
kubectl get pvc "data-$pod" >/dev/null

args=$(printf '%s\n' "$@" | sed 's/[\\"]/\\&/g; s/.*/"&"/' | paste -s -d , -)
spec=$(kubectl get statefulset gstate -o jsonpath='{.spec.template.spec}')
# The pod has no labels, so that neither the StatefulSet nor a Service selects it.
printf '{"apiVersion":"v1","kind":"Pod","metadata":{"name":"%s"},"spec":%s}' "$pod" "$spec" |
	kubectl patch --local -f - -o json -p '{"spec": {
		"restartPolicy": "Never",
		"containers": [{"name": "gstate", "args": ['"$args"'],
			"lifecycle": null, "livenessProbe": null, "readinessProbe": null, "startupProbe": null}],
		"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-'"$pod"'"}}]}}' |
	kubectl create -f - >&2
trap 'kubectl delete pod "$pod" >&2' EXIT
trap 'exit 1' INT TERM

phase=
until [ "$phase" = Succeeded ] || [ "$phase" = Failed ]; do
	sleep 1
	phase=$(kubectl get pod "$pod" -o jsonpath='{.status.phase}')
done
kubectl logs "$pod" -c gstate
[ "$phase" = Succeeded ]
