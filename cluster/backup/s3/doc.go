// Package s3 stores backups in Amazon S3 or compatible storage.
//
// # Permissions
//
// For the store s3://bucket/prefix, the account needs these actions on the bucket:
//
//   - s3:ListBucket, to find the backups. A condition may limit it to prefix/*, but a restore then cannot notice
//     backups in the parent of an empty prefix.
//   - s3:GetBucketLocation, to find the bucket's region, unless AWS_REGION is set.
//
// It needs these on prefix/*:
//
//   - s3:GetObject, to restore a backup and to verify each upload.
//   - s3:PutObject, to upload a backup.
//   - s3:DeleteObject, to delete old backups and the remnants of failed uploads.
//   - s3:AbortMultipartUpload, to discard the parts of a failed upload. Without it, they stay until a lifecycle
//     rule deletes them.
//
// Reading a backup needs only the List and Get actions. A bucket that is encrypted with a KMS key also needs
// kms:GenerateDataKey and kms:Decrypt on that key. In a bucket with versioning, a deleted backup takes space until
// a lifecycle rule expires its version. This list follows from the requests that the package sends, and has not been
// tested against Amazon's access control.
//
// The error "cannot get the credentials of the IAM role" means that the credentials endpoint of the pod, task or
// instance has refused or has not responded. Check that the role is assigned and the endpoint is reachable. The
// bucket's policy is not the cause.
//
// # Providers
//
// No cloud provider has been tested. The tests use rclone's S3 server, and MinIO, Ceph, Cloudflare R2 and other
// compatible servers get the same requests. The requests for Amazon S3, S3 on Outposts, Google Cloud Storage and
// Alibaba Cloud OSS are tested only against a local mock, which checks no signatures. Directory buckets of
// S3 Express One Zone are not tested.
//
// For Google Cloud Storage, set AWS_ENDPOINT_URL=https://storage.googleapis.com, and use an HMAC key as the
// credentials. Other hosts below googleapis.com are rejected. Each backup goes there in one request, so an
// interrupted upload fails until the node's next attempt.
package s3
