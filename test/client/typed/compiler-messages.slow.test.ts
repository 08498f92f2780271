// Compiles ordinary mistakes, and reads the errors as a user does.
import { join } from 'node:path'
import ts from 'typescript'
import { beforeAll, expect, it } from 'vitest'
import { COMPILER_OPTIONS } from '../../docs/samples/typescript.ts'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'

const PRELUDE = `import type { Client, Producer, Receipt, Session, Topic, Transaction } from 'vltava/client'
declare const client: Client, producer: Producer, session: Session, tx: Transaction, receipt: Receipt, setting: string
declare const orders: Topic<{ cents: number }>, value: { cents: number }, record: { topic: string; value: string }`

/** The call, the option at which the error must point, and what the first line of its message must say. */
const MISTAKES: readonly (readonly [call: string, option: string, says: string])[] = [
  ["orders.send(value, { delay: '10 minutes' })", 'delay', "to type 'Duration"],
  ['orders.send(value, { delay: setting })', 'delay', "to type 'Duration"],
  ["orders.send(value, { at: '2030-01-01' })", 'at', 'Date'],
  ['orders.send(value, { key: 7 })', 'key', "to type 'string'"],
  ['orders.send(value, { id: 7 })', 'id', "to type 'string'"],
  ["orders.send(value, { id: 'a', unique: true })", 'unique', '"until-finished"'],
  ["orders.send(value, { id: 'a', delay: 'soon' })", 'delay', "to type 'Duration"],
  ["orders.send(value, { delay: '1h', retry: { attempts: '3' } })", 'attempts', "to type 'number'"],
  ["orders.send(value, { delay: '1h', timerID: 'a' })", 'timerID', "'timerID' does not exist"],
  ["orders.send(value, { key: 'ada', dealy: '1h' })", 'dealy', "'dealy' does not exist"],
  ["orders.send(value, { delay: '1h', at: new Date() })", 'at', 'NotTogetherWith<"delay">'],
  ["orders.send(value, { id: 'a', tx })", 'tx', 'NotTogetherWith<"id">'],
  ["orders.send({ cents: '5' }, { key: 'ada' })", 'cents', "to type 'number'"],
  ["orders.sendAll([{ value }], { delay: '10 minutes' })", 'delay', "to type 'Duration"],
  ["orders.sendAll([{ value }], { retry: { backoff: 'slow' } })", 'backoff', "to type 'Duration"],
  ['orders.sendAll([{ value, key: 7 }])', 'key', "to type 'string'"],
  ["orders.sendAll([{ value, id: 'a' }], { timeout: '5 seconds' })", 'timeout', "to type 'Duration"],
  ["orders.consume('g', () => {}, { concurrency: '4' })", 'concurrency', "to type 'number'"],
  [
    "orders.consume('g', ({ tx }) => tx, { exactlyOnce: true, shutdownTimeout: 'long' })",
    'shutdownTimeout',
    "to type 'Duration",
  ],
  ["orders.consumeBatches('g', () => {}, { maxSize: '1 megabyte' })", 'maxSize', "to type 'Size"],
  ["orders.work('g', () => {}, { timeout: '1 minute' })", 'timeout', "to type 'Duration"],
  ["orders.update('ada', () => value, { attempts: '3' })", 'attempts', "to type 'number'"],
  ["orders.update('ada', () => value, { timeOut: '5s' })", 'timeOut', "Did you mean to write 'timeout'?"],
  ["orders.waitForGroup('g', { timeout: '1 minute' })", 'timeout', "to type 'Duration"],
  ["orders.waitForGroup('g', receipt, { timeout: '1 minute' })", 'timeout', "to type 'Duration"],
  ["producer.send(record, { delay: '10 minutes' })", 'delay', "to type 'Duration"],
  ['producer.send(record, { signal: new AbortController() })', 'signal', "'AbortSignal'"],
  ["tx.send(record, { delay: '10 minutes' })", 'delay', 'Duration'],
  ["client.consumer({ group: 'g', topics: 'orders' })", 'topics', 'readonly (string | RegExp)[]'],
  ["session.consumer({ topic: 'orders', maxBufferedBytes: '1MiB' })", 'maxBufferedBytes', "to type 'number'"],
]

interface CompilerError {
  readonly line: number
  /** The text that an editor underlines. */
  readonly at: string
  readonly firstLine: string
}

function compile(text: string): readonly CompilerError[] {
  const path = join(REPOSITORY_ROOT, 'mistakes.mts').replaceAll('\\', '/')
  const options = { ...COMPILER_OPTIONS, exactOptionalPropertyTypes: false }
  const host = ts.createCompilerHost(options)
  host.readFile = (name) => (name === path ? text : ts.sys.readFile(name))
  const program = ts.createProgram([path], options, host)
  const file = program.getSourceFile(path)!
  return program.getSemanticDiagnostics(file).map(({ start = 0, length = 0, messageText }) => ({
    line: file.getLineAndCharacterOfPosition(start).line,
    at: text.slice(start, start + length),
    firstLine: typeof messageText === 'string' ? messageText : messageText.messageText,
  }))
}

let errors: readonly CompilerError[]

beforeAll(() => {
  errors = compile([...MISTAKES.map(([call]) => call), PRELUDE].join('\n'))
})

it.each(MISTAKES.map(([call, option, says], line) => ({ call, option, says, line })))(
  '$call -> one error at $option, which says $says',
  ({ option, says, line }) => {
    expect(errors.filter((error) => error.line === line)).toEqual([
      { line, at: option, firstLine: expect.stringContaining(says) },
    ])
  },
)
