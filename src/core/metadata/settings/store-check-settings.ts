// How often and how fast the objects in the store are checked; part of the table in node-settings.ts.
//
// In a row, `fallback` is the default, and `usedAs` names the component and the field that get the value. With `isLive`, a change needs no
// restart. `clusterWide` would require the same value on all nodes.
const DYNAMIC = { type: 'integer', isLive: true, clusterWide: false } as const
const DAY_MS = 24 * 3_600_000

export const STORE_CHECK_SETTINGS = {
  'remote.storage.check.interval.ms': {
    ...DYNAMIC,
    unit: 'ms',
    fallback: DAY_MS,
    min: 0,
    max: 365 * DAY_MS,
    usedAs: 'remote.checkIntervalMs',
    doc: 'The pause between two checks of all objects of tiered topics and backups. With 0, they are checked only on request, and after damage was found.',
  },
  'remote.storage.check.max.requests.per.second': {
    ...DYNAMIC,
    unit: 'count',
    fallback: 50,
    min: 1,
    max: 100_000,
    usedAs: 'remote.checkRequestsPerSecond',
    doc: 'The rate of requests of that check. It needs two for each data object, and more for those that it reads.',
  },
  'remote.storage.check.max.bytes.per.second': {
    ...DYNAMIC,
    unit: 'bytes',
    fallback: 8 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    usedAs: 'remote.checkBytesPerSecond',
    doc: 'The rate at which that check reads. If it cannot read all records in a quarter of the interval, each check reads another part of them.',
  },
} as const
