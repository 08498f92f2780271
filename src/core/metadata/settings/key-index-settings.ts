// The settings of key indexes; part of the table in node-settings.ts.

export const KEY_INDEX_SETTINGS = {
  'key.index.max.bytes': {
    type: 'integer',
    unit: 'bytes',
    isLive: false,
    clusterWide: false,
    fallback: 128 * 1024 * 1024,
    min: 16 * 1024,
    max: 2 ** 31 - 1,
    usedAs: 'broker.keyIndexMaxBytes',
    doc: "The memory of all key indexes, for their newest entries and the Bloom filters of their files. The default is at most 1/16 of the node's memory.",
  },
} as const
