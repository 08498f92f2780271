// A partition's remote log is the part of it that is in the object store, and the cluster's metadata says which objects belong to it. A
// leader sends this request to the active controller after it has uploaded objects, or to drop old ones from the remote log.
import { list, struct } from '../../../base/schema.ts'
import { metadataOffsetSchema } from '../../../model/id-schemas.ts'
import { REMOTE_LOG_COMMITS_MAX } from '../../../model/object-storage/object-limits.ts'
import { remoteLogCommitSchema, remoteLogVersionSchema } from '../../../model/object-storage/remote-log.ts'
import { defineApi } from '../api.ts'
import { errorOrNoneSchema } from '../error-schema.ts'

export const commitRemoteLog = defineApi({
  key: 170,
  name: 'commit-remote-log',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'A leader adds uploaded objects to its partitions, or advances their log start offsets. Repeating the last commit changes nothing.',
  request: struct({ partitions: list(remoteLogCommitSchema, REMOTE_LOG_COMMITS_MAX) }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** The current version of the remote log, also after an error. */
        version: remoteLogVersionSchema,
      }),
      REMOTE_LOG_COMMITS_MAX,
    ),
  }),
  errors: [
    'NOT_CONTROLLER',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'FENCED_LEADER_EPOCH',
    'INVALID_UPDATE_VERSION',
    'POLICY_VIOLATION',
    'INVALID_REQUEST',
    'REQUEST_TIMED_OUT',
  ],
})
