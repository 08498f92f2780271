// The metrics of the object store, tiered topics, backups and restores. Leaders report their partitions, so sum those over the
// brokers. Every broker reports the same backups.
//
// In `broker.remote`, `readers.stores.own` is the store of `remote.storage.url`, and `probe` checks whether the broker may write to it.
// `collector` deletes the objects that nothing refers to, and `checker` looks for missing or corrupt ones. A cluster and a copy of it share
// a prefix in the store, and only its owner may write there. A backup's *cut* is the set of end offsets at which it stops.
import { STORE_OPERATIONS } from '../../io/object-storage/store/object-store.ts'
import { type BackupManifest, isIntact } from '../../model/object-storage/backup-state.ts'
import { countWhere, hostedPartitions } from './hosted-partitions.ts'
import { brokerCounter, brokerGauge, type MetricDefinition, topicSumGauge } from './metric-definition.ts'

function operationCounter(name: string, help: string, field: 'requests' | 'errors'): MetricDefinition {
  return {
    name,
    help,
    type: 'counter',
    labels: ['operation'],
    *samples({ broker }) {
      if (broker === null) return
      const counts = broker.remote.readers.stores.counters[field]
      for (const operation of STORE_OPERATIONS) yield { labels: { operation }, value: counts[operation] }
    },
  }
}

function remoteLogGauge(name: string, help: string, field: 'sizeBytes' | 'objectCount'): MetricDefinition {
  return topicSumGauge(name, help, function* (broker) {
    for (const { topic, localReplica } of hostedPartitions(broker)) {
      // `remoteRange` is the part of the log that is in the object store.
      const range = localReplica.leader?.log.remoteRange
      if (range) yield [topic.name, range[field]]
    }
  })
}

function latestBackupGauge(
  name: string,
  help: string,
  read: (manifest: BackupManifest, wallMs: number) => number,
): MetricDefinition {
  const gauge = brokerGauge(name, help, (broker) => {
    const { image } = broker
    const manifest = [...image.backups.values()].findLast(isIntact)?.manifest
    return manifest ? read(manifest, broker.environment.clock.wallMs()) : undefined
  })
  return { ...gauge, needsCurrentMetadata: true }
}

export const REMOTE_STORAGE_METRICS: readonly MetricDefinition[] = [
  brokerGauge(
    'vltava_object_store_ready',
    "1 if this broker's last check of the object store passed, else 0. Absent without a store.",
    ({ remote }) => (remote.readers.stores.own === null ? undefined : Number(remote.probe.problem === null)),
  ),
  brokerGauge(
    'vltava_object_store_owned',
    '1 if the cluster owns its prefix in the object store, and 0 if it may only read there. Absent until that is known.',
    ({ remote: { probe } }) => (probe.ownership?.refusal ? 0 : probe.ownership?.isOwner ? 1 : undefined),
  ),
  brokerGauge(
    'vltava_object_store_undeletable_objects',
    'Unreferenced objects that the store refused to delete in the last search.',
    ({ remote }) => remote.collector.refused?.objects ?? 0,
  ),
  operationCounter(
    'vltava_object_store_requests_total',
    'Requests to object stores. The retries of a request do not count.',
    'requests',
  ),
  operationCounter(
    'vltava_object_store_errors_total',
    'Requests to object stores that failed after their retries.',
    'errors',
  ),
  brokerCounter(
    'vltava_object_store_uploaded_bytes_total',
    'Bytes written to object stores, for tiering, backups and restores.',
    ({ remote }) => remote.readers.stores.counters.uploadedBytes,
  ),
  brokerCounter(
    'vltava_object_store_downloaded_bytes_total',
    'Bytes read from object stores.',
    ({ remote }) => remote.readers.stores.counters.downloadedBytes,
  ),
  brokerCounter(
    'vltava_object_store_cleanup_failures_total',
    'Searches for unreferenced objects that failed. Such objects stay until one succeeds.',
    ({ remote }) => remote.collector.failedPasses,
  ),
  brokerCounter(
    'vltava_object_store_checked_objects_total',
    'Data objects and manifests that the background check has examined on this broker.',
    ({ remote }) => remote.checker.counters.checkedObjects,
  ),
  brokerCounter(
    'vltava_object_store_checked_bytes_total',
    'Bytes of data objects and indexes that the background check has requested on this broker.',
    ({ remote }) => remote.checker.counters.readBytes,
  ),
  brokerGauge(
    'vltava_object_store_check_age_seconds',
    'The time since the background check last ended. Absent before the first, and if it could not check every object.',
    (broker) => {
      const { image } = broker
      const pass = image.storeCheck.lastPass
      if (pass === null || pass.problem !== null) return undefined
      return Math.max(0, broker.environment.clock.wallMs() - pass.finishedAtMs) / 1_000
    },
  ),
  brokerCounter(
    'vltava_remote_repaired_objects_total',
    'Missing or corrupt objects of tiered partitions that this broker has uploaded again.',
    ({ remote }) => remote.tiering.stats.repairedObjects,
  ),
  brokerGauge(
    'vltava_remote_damaged_partitions',
    'The partitions that this broker leads, and that have missing or corrupt objects.',
    (broker) =>
      countWhere(
        hostedPartitions(broker),
        ({ localReplica }) =>
          localReplica.leader !== null && localReplica.remote?.remoteLog.damage !== undefined,
      ),
  ),
  remoteLogGauge(
    'vltava_remote_log_size_bytes',
    'The records in the object store, of the partitions that this broker leads.',
    'sizeBytes',
  ),
  remoteLogGauge(
    'vltava_remote_log_objects',
    'The data objects of the partitions that this broker leads.',
    'objectCount',
  ),
  brokerGauge(
    'vltava_remote_upload_lag_bytes',
    'Records of tiered partitions that this broker has yet to upload.',
    ({ remote }) => remote.tiering.stats.lagBytes,
  ),
  brokerGauge(
    'vltava_remote_upload_lag_seconds',
    'How long the oldest of those records has waited for its upload.',
    ({ remote }) => remote.tiering.stats.lagMs / 1_000,
  ),
  brokerGauge(
    'vltava_remote_upload_overdue_seconds',
    'By how much a wait exceeds the upload interval. Topics with paused uploads do not count.',
    ({ remote }) => remote.tiering.stats.overdueMs / 1_000,
  ),
  brokerCounter(
    'vltava_remote_upload_failures_total',
    'Uploads of tiered partitions that failed. They are retried.',
    ({ remote }) => remote.tiering.stats.failures,
  ),
  latestBackupGauge(
    'vltava_backup_age_seconds',
    'The time since the cut of the latest complete backup without known damage, which a restore would lose. Absent without one.',
    ({ cutAtMs }, wallMs) => Math.max(0, wallMs - cutAtMs) / 1_000,
  ),
  latestBackupGauge(
    'vltava_backup_size_bytes',
    'The records of the latest complete backup, including those that it shares.',
    ({ sizeBytes }) => sizeBytes,
  ),
  brokerGauge(
    'vltava_backup_interval_seconds',
    'The setting backup.interval.ms. Absent without a schedule.',
    (broker) => {
      const { intervalMs } = broker.settings.backup
      return intervalMs === 0 ? undefined : intervalMs / 1_000
    },
  ),
  brokerGauge(
    'vltava_restores_running',
    'Restores that still need their backup.',
    ({ remote }) => remote.restores.localProgress.length,
  ),
  brokerGauge(
    'vltava_restored_in_place_bytes',
    "The size of the cluster's restored records that are only in the object store, although their topics are not tiered.",
    ({ remote }) => remote.restores.inPlaceTopics.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
  ),
  brokerGauge('vltava_restores_stalled', 'Restores that cannot go on at this broker.', ({ remote }) =>
    countWhere(remote.restores.localProgress, ({ problem }) => problem !== null),
  ),
]
