#!/bin/sh
# Replaces the pods of kubernetes.yaml that have an outdated template. It evicts them, so the
# disruption budget lets a ready pod go only while all others are ready. Arguments, such as
# --namespace, are passed to kubectl. It is safe to interrupt the script and to run it again.
set -eu

generation=$(kubectl "$@" get statefulset gstate -o jsonpath='{.metadata.generation}')
kubectl "$@" wait statefulset/gstate --for=jsonpath='{.status.observedGeneration}'="$generation" >/dev/null

while :; do
	revision=$(kubectl "$@" get statefulset gstate -o jsonpath='{.status.updateRevision}')
	outdated=$(kubectl "$@" get pods -l "app=gstate,controller-revision-hash!=$revision" \
		-o jsonpath='{range .items[*]}{.metadata.namespace} {.metadata.name} {.metadata.uid} {.metadata.deletionTimestamp}{"\n"}{end}')
	[ -n "$outdated" ] || break
	echo "$outdated" | while read -r namespace pod uid terminating; do
		[ -z "$terminating" ] || continue
		# The UID protects a pod that has replaced the listed one.
		if refusal=$(printf '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s"},"deleteOptions":{"preconditions":{"uid":"%s"}}}' "$pod" "$uid" |
			kubectl "$@" create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" -f - 2>&1); then
			echo "$pod: evicted"
		else
			echo "$pod: waiting: $refusal"
		fi
	done
	sleep 5
done

replicas=$(kubectl "$@" get statefulset gstate -o jsonpath='{.spec.replicas}')
for count in updatedReplicas readyReplicas; do
	kubectl "$@" wait statefulset/gstate --for=jsonpath="{.status.$count}=$replicas" --timeout=1h >/dev/null
done
echo "all pods are up to date and ready"
