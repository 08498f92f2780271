// The settings of backups; part of the table in node-settings.ts.
import { BACKUPS_MAX } from '../../../model/object-storage/backup-state.ts'

const DAY_MS = 86_400_000
const DYNAMIC = { type: 'integer', isLive: true, clusterWide: false } as const

export const BACKUP_SETTINGS = {
  'backup.interval.ms': {
    ...DYNAMIC,
    unit: 'ms',
    fallback: 0,
    min: 0,
    max: 366 * DAY_MS,
    usedAs: 'backup.intervalMs',
    doc: 'The time from the start of one scheduled backup to the next. 0 means no schedule. It needs remote.storage.url, and skips a cluster without topics. Give all brokers the same backup settings: those of the active broker with the lowest id apply.',
  },
  'backup.retention.count': {
    ...DYNAMIC,
    unit: 'count',
    fallback: 24,
    min: 1,
    max: BACKUPS_MAX - 100,
    usedAs: 'backup.retentionCount',
    doc: 'How many complete scheduled backups are kept while the schedule is on. Other backups stay until you delete them.',
  },
  'backup.stall.timeout.ms': {
    ...DYNAMIC,
    unit: 'ms',
    fallback: 1_800_000,
    min: 1_000,
    max: DAY_MS,
    usedAs: 'backup.stallTimeoutMs',
    doc: 'A backup fails if it makes no progress for this long, as when the store is down.',
  },
} as const
