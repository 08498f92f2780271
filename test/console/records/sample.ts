import { encodeUtf8 } from '../../../console/records/logic/formats.ts'
import type { ConsumerRecord } from '../../../src/client/browser.ts'

export const NO_FILTER = { key: '', text: '', header: '', json: '' } as const

export function sample(fields: Partial<ConsumerRecord> = {}): ConsumerRecord {
  return {
    topic: 't',
    partition: 0,
    offset: 0,
    leaderEpoch: 0,
    timestampMs: 0,
    key: null,
    value: encodeUtf8('v'),
    headers: [],
    ...fields,
  }
}
