#!/bin/sh
# Runs a gstate command on the volume of a stopped member of kubernetes.yaml, and prints its output.
# The command runs in a temporary pod with the member's name, settings and certificates, in kubectl's
# current namespace. The StatefulSet must be scaled to 0.
#
# If the members are a service that embeds gstate, their image has no CLI. Then --image must name an
# image that is built from gstate's own Dockerfile.
set -eu

image=
if [ "${1:-}" = --image ] && [ $# -ge 2 ]; then
	image='"image": "'$2'", "command": null,'
	shift 2
fi
[ $# -ge 2 ] || { echo "usage: $0 [--image IMAGE] POD COMMAND [ARGUMENT...]" >&2; exit 2; }
member=$1
shift
replicas=$(kubectl get statefulset gstate -o jsonpath='{.spec.replicas}')
[ "$replicas" = 0 ] || { echo "stop the members first: kubectl scale statefulset/gstate --replicas=0" >&2; exit 1; }
kubectl get pvc "data-$member" >/dev/null
spec=$(kubectl get statefulset gstate -o jsonpath='{.spec.template.spec}')

pod=
trap '[ -z "$pod" ] || kubectl delete pod "$pod" >&2' EXIT
trap 'exit 1' INT TERM

# start NAME CONTAINER_FIELDS DATA_VOLUME [POD_FIELDS] creates a pod from the members' template, and sets $pod.
# The pod has no labels, so that neither the StatefulSet nor a Service selects it.
start() {
	printf '{"apiVersion":"v1","kind":"Pod","metadata":{"name":"%s"},"spec":%s}' "$1" "$spec" |
		kubectl patch --local -f - -o json -p '{"spec": {
			"restartPolicy": "Never", '"${4:+$4,}"'
			"containers": [{"name": "gstate", '"$image $2"',
				"lifecycle": null, "livenessProbe": null, "readinessProbe": null, "startupProbe": null}],
			"volumes": [{"name": "data", '"$3"'}]}}' |
		kubectl create -f - >&2
	pod=$1
}

# await [SECONDS] waits until the command in $pod has ended or has run for SECONDS, and sets $succeeded.
# The phase alone is not enough, because a sidecar keeps the pod running.
await() {
	succeeded=false pending=0 ran=0
	while [ "$ran" != "${1:-}" ]; do
		sleep 1
		state=$(kubectl get pod "$pod" -o jsonpath='{.status.phase}:{.status.containerStatuses[?(@.name=="gstate")].state.terminated.exitCode}')
		case $state in
		Succeeded:* | *:0) succeeded=true; return ;;
		Failed:* | *:?*) return 0 ;;
		Running:) ran=$((ran + 1)) ;;
		*) pending=$((pending + 1)) ;;
		esac
		# Detaching a volume from a lost machine takes minutes, so the limit is generous.
		case $state$pending in
		Pending:30) echo "waiting for $pod to start; kubectl describe pod $pod shows why" >&2 ;;
		Pending:900) kubectl describe pod "$pod" >&2; echo "$pod has not started in 15 minutes" >&2; exit 1 ;;
		esac
	done
}

# A service would ignore the command and start on the volume. So the image first has to show the CLI's
# help, without the member's data or variables. Mounts and init containers may depend on those variables
# or on the pod's name, so this pod has none.
start "$member-check" '"args": ["recover", "--help"], "env": null, "envFrom": null, "volumeMounts": null' \
	'"emptyDir": {}' '"initContainers": null'
await 20
help=$(kubectl logs "$pod" -c gstate)
case $succeeded:$help in
true:*--dry-run*) ;;
*)
	printf '%s\n' "$help" "the image does not run the gstate CLI; name one that does with --image. The volume was not touched." >&2
	exit 1
	;;
esac
kubectl delete pod "$pod" >&2
pod=

args=$(printf '%s\n' "$@" | sed 's/[\\"]/\\&/g; s/.*/"&"/' | paste -s -d , -)
start "$member" '"args": ['"$args"']' '"persistentVolumeClaim": {"claimName": "data-'"$member"'"}'
await
kubectl logs "$pod" -c gstate
$succeeded
