// Gives a table the functions with which it decodes the records of a typed topic, and encodes a key to look it up.
import { messageWithCauses } from '../../../base/error-causes.ts'
import { VltavaError } from '../../../model/errors.ts'
import { stripPeriod } from '../../common/options.ts'
import type { TableSource } from '../../table/table-source.ts'
import { RecordDecoder } from './record-decoder.ts'
import type { TopicFormat } from './topic-codecs.ts'

export function tableCodecs(format: TopicFormat): Pick<TableSource, 'topic' | 'encodeKey' | 'decode'> {
  const { topic, key: codec } = format
  const decoder = new RecordDecoder(format)
  return {
    topic,
    decode: (record) => decoder.decode(record),
    encodeKey: (key) => {
      try {
        return codec['~contextual']
          ? codec.encode(key, { topic, part: 'key', headers: {} })
          : codec.encode(key)
      } catch (cause) {
        throw new VltavaError(
          'INVALID_VALUE',
          `Topic "${topic}": invalid key: ${stripPeriod(messageWithCauses(cause))}.`,
          { cause },
        )
      }
    },
  }
}
