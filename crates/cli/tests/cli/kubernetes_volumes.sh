#!/bin/bash
# Plays the provisioner that the test cluster lacks: makes a default storage class, prints `ready`, and then makes a
# volume for each claim of this provisioner, until the standard input ends.
#
#   kubernetes_volumes.sh CLUSTER_FOLDER      with the cluster's `kubectl` on PATH
set -euo pipefail
kubectl create --filename - > /dev/null <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: standard, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: assize.test/folders
END
echo ready

# Kubernetes sets this annotation only if no existing volume fits the claim.
provisioner='.metadata.annotations.volume\.kubernetes\.io/storage-provisioner'
claims="{range .items[?(@$provisioner)]}{.metadata.uid} {.metadata.namespace} {.metadata.name} {.spec.storageClassName} {.spec.volumeName}{'\n'}{end}"
# `read` has a status above 128 after its timeout.
while read -r -t 1 _ || [ $? -gt 128 ]; do
    kubectl get persistentvolumeclaims --all-namespaces --output "jsonpath=$claims" |
        while read -r uid namespace name class volume; do
            [ -n "$volume" ] || kubectl apply --filename - > /dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: claim-$uid}
spec:
  storageClassName: $class
  claimRef: {namespace: $namespace, name: $name, uid: $uid}
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: $1/volumes/$uid, type: DirectoryOrCreate}
END
        done
done
