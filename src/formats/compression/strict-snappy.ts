// Decompresses a producer's Snappy batch, and refuses it if Kafka's Java consumers could not read it. They use xerial/snappy-java. Where
// streams in its framing are concatenated, that library checks the version of each header but the first, and recurses for each header.
import { EMPTY_STREAMS_MAX, unreadableByJavaError } from '../../base/codec.ts'
import { CodecInput } from './codec-input.ts'
import type { CodecOutput } from './codec-output.ts'
import { decompressSnappy, isAtXerialHeader, XERIAL_HEADER_BYTES } from './snappy.ts'

const VERSION_POSITION = 8

export function decompressSnappyStrictly(input: CodecInput, output: CodecOutput): void {
  decompressSnappy(input, output)
  const chunks = new CodecInput(input.bytes, input.view)
  if (!isAtXerialHeader(chunks)) return
  chunks.skip(XERIAL_HEADER_BYTES)
  for (let headersInARow = 0; chunks.remaining > 0; ) {
    if (!isAtXerialHeader(chunks)) {
      chunks.skip(chunks.view.getUint32(chunks.skip(4)))
      headersInARow = 0
    } else if (chunks.view.getInt32(chunks.skip(XERIAL_HEADER_BYTES) + VERSION_POSITION) < 1) {
      throw unreadableByJavaError('a header has a version below 1')
    } else if (++headersInARow > EMPTY_STREAMS_MAX) {
      throw unreadableByJavaError(`it has more than ${EMPTY_STREAMS_MAX} empty streams`)
    }
  }
}
