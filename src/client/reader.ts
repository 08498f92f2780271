// The entry point `vltava/client/reader`. Nothing that it imports depends on Node, and test/browser/reader-size.slow.test.ts holds it
// to its size budget.

import { type BrowserWebSocketConstructor, WebTransport } from '../io/net/web/web-transport.ts'
import { createRequestCheck } from '../io/net/web/worker-request.ts'
import { createWebCodecLoader } from '../io/platform/web/web-codec-loader.ts'
import { warnOnConsole } from '../io/platform/web/web-console.ts'
import {
  createWebChecksums,
  createWebClock,
  createWebHashing,
  createWebRandom,
} from '../io/platform/web/web-platform.ts'
import { VltavaError } from '../model/errors.ts'
import { createDefaultLog } from './common/environment.ts'
import { Reader } from './reader/reader.ts'
import { type CreateReaderOptions, resolveCreateReaderOptions } from './reader/reader-options.ts'

export type { Log, LogFields, Logger } from '../base/log.ts'
export type { RecordHeader } from '../formats/record/batch-builder.ts'
export type { ErrorName } from '../model/errors.ts'
export { type EpochPosition, VltavaError } from '../model/errors.ts'
export type { StartPosition, StartPositions } from './cluster/start-position.ts'
export type { Auth, PasswordAuth, TokenAuth } from './common/auth.ts'
export type { ConsumerRecord } from './common/records.ts'
export type { ConsumerProblem } from './consumer/basic-consumer-options.ts'
export type { Reader, ReaderRecordsOptions, ReaderTopic } from './reader/reader.ts'
export type { CreateReaderOptions, ReaderConsumerOptions } from './reader/reader-options.ts'
export {
  bytes,
  type Codec,
  type ContextualCodecFunctions,
  contextualCodec,
  type DecodeContext,
  type EncodeContext,
} from './typed/codecs/codec.ts'
export { msgpack } from './typed/codecs/msgpack-codec.ts'
export type { TypedRecord } from './typed/codecs/record-decoder.ts'
export {
  readerJson as json,
  type SchemaIssue,
  type StandardSchema,
  text,
  ValidationError,
} from './typed/codecs/schema-codecs.ts'
export type { TopicCodecs } from './typed/codecs/topic-codecs.ts'
export type { RecordStream } from './typed/common/record-stream.ts'

// The browser's global, declared here because the package is compiled with Node's types.
declare const WebSocket: BrowserWebSocketConstructor | undefined

/**
 * Creates a read-only client that is small enough for web pages. It connects on first use. Brokers must allow the page's origin
 * (`allowed.origins`), and an https page can use only `wss://`. It also runs in Node 22 or newer and in Bun.
 * @throws VltavaError INVALID_ARGUMENT for an invalid option or address, or if the runtime has no global `WebSocket`
 * @example
 * ```ts
 * import { createReader, json } from 'vltava/client/reader'
 *
 * const reader = createReader({ bootstrap: '127.0.0.1:7101' })
 * const prices = reader.topic('prices', { value: json<{ cents: number }>() })
 * for await (const { key, value } of prices.records({ from: { last: 10 } })) console.log(key, value.cents)
 * ```
 */
export function createReader(options: CreateReaderOptions): Reader {
  const clock = createWebClock()
  const { log, ...resolved } = resolveCreateReaderOptions(options, createDefaultLog(clock, warnOnConsole))
  if (typeof WebSocket === 'undefined') {
    throw new VltavaError(
      'INVALID_ARGUMENT',
      'createReader: this runtime has no global WebSocket. Use a browser, Node 22 or newer, or Bun; or createClient from "vltava/client".',
    )
  }
  const { codec, load: loadCodec } = createWebCodecLoader()
  const environment = {
    clock,
    random: createWebRandom(),
    log,
    cpu: { ...createWebChecksums(), codec },
    hashing: createWebHashing(),
    transport: new WebTransport(clock, WebSocket),
    crossRequestError: createRequestCheck(),
  }
  return new Reader({ ...resolved, environment, loadCodec })
}
