// Adds `versionOf` to the stream of `topic.records()`, so that a record that was read can be the condition of an append. It is not part of
// RecordStream, because the browser's reader cannot append, and its bundle need not carry the code for versions.
import { requireObject } from '../../common/options.ts'
import type { Consumer } from '../../consumer/consumer.ts'
import type { TypedRecord } from '../codecs/record-decoder.ts'
import type { RecordStream } from '../common/record-stream.ts'

/** What `topic.records()` of a client adds to a `RecordStream`. */
export interface RecordVersions {
  /** The `ifVersion` that holds while this record of the stream is its key's latest: null for a tombstone. It also works after the loop. */
  readonly versionOf: (record: TypedRecord<unknown, unknown>) => string | null
}

/**
 * A version includes the topic's id. It is taken from the stream's consumer, because the client's metadata may already describe a new topic
 * of the same name (KEY-07).
 * @param consumer returns the stream's current consumer. A stream with the option `keys` replaces its first one.
 */
export function withVersions<Value, Key>(
  stream: RecordStream<Value, Key>,
  consumer: () => Consumer,
): RecordStream<Value, Key> & RecordVersions {
  const versionOf: RecordVersions['versionOf'] = (record) => {
    const raw = requireObject(record?.raw, { call: 'versionOf', required: ['raw'] })
    return raw.value === null ? null : consumer().tokenOf(raw)
  }
  return Object.assign(stream, { versionOf })
}
