// Runs the command lines of other tools against a cluster, and holds the table of docs/reference/other-clis.md to them.
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable, Writable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import type { Admin } from '../../../src/client/admin/admin.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { readDocument } from '../../docs/documents.ts'
import { capture } from '../capture.ts'
import { type Case, KAFKA, KCAT, OTHERS, RPK, SYSLOG } from './cases.ts'

let cluster: TestCluster
let admin: Admin
let directory: string

interface Result {
  readonly code: number
  readonly out: string
  readonly said: string
}

async function vltava(line: string, { input = '', stopAtLength = Infinity } = {}): Promise<Result> {
  const args = [...line.matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) =>
    (quoted ?? word).replace('BROKER', cluster.bootstrap).replace('FILE', join(directory, 'lines.txt')),
  )
  const interrupt = new AbortController()
  let out = ''
  const stdout = new Writable({
    write(chunk: Buffer, _encoding, done) {
      out += chunk.toString()
      done()
      if (out.length >= stopAtLength) interrupt.abort()
    },
  })
  const { code, text } = await capture((terminal) => runCommand(args, terminal), {
    stdout,
    stdin: Readable.from([Buffer.from(input)]),
    interrupted: interrupt.signal,
    // A command line that names the broker must reach it without help.
    env: { VLTAVA_BOOTSTRAP: line.includes('BROKER') ? 'not an address' : cluster.bootstrap },
  })
  return { code, out, said: text }
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'vltava-spellings-'))
  await writeFile(join(directory, 'lines.txt'), 'first\nsecond\n')
  cluster = await startCluster({ brokers: 1, sockets: true })
  admin = cluster.client().admin
  await vltava('topic create syslog empty out -c retention.ms=-1')
  const input = SYSLOG.map((record) => `${JSON.stringify(record)}\n`).join('')
  expect(await vltava('produce syslog --input json', { input })).toMatchObject({ code: 0 })
})

afterAll(async () => {
  await cluster.stop()
  await rm(directory, { recursive: true })
})

async function state(): Promise<{
  readonly outEnd: number
  readonly position: unknown
  readonly topics: string[]
}> {
  return {
    outEnd: (await admin.describeTopic('out')).partitions[0]!.highWatermark!,
    position: (await admin.groups.describe('g')).partitions.find(({ topic }) => topic === 'syslog')?.position,
    topics: (await admin.listTopics()).map(({ name, partitions }) => `${name} ${partitions.length}`),
  }
}

async function check([command, rest, outcome]: Case): Promise<void> {
  await admin.groups.reset({ group: 'g', to: 1, topics: ['syslog'] })
  if ('makes' in outcome) await vltava('topic delete made --if-exists --yes')
  if (command === 'topic alter-config') await vltava('topic create made -c segment.ms=1h')
  const before = await state()
  const follows = 'follows' in outcome
  const { code, out, said } = await vltava(`${command} ${rest}`, {
    input: 'input' in outcome ? outcome.input : 'unwanted\n',
    stopAtLength: follows ? outcome.prints.length : Infinity,
  })
  expect(code, said).toBe('names' in outcome ? 2 : follows ? 130 : 0)
  if ('prints' in outcome) expect(out).toBe(outcome.prints)
  else if ('shows' in outcome) expect(out).toMatch(outcome.shows)
  else if ('position' in outcome) expect((await state()).position).toBe(outcome.position)
  else if ('stores' in outcome) {
    const stored = await vltava(`consume out -o ${before.outEnd} -e -Z -f '%k|%s|%h\\n'`)
    expect(stored.out.replaceAll('NULL', 'null').split('\n').slice(0, -1)).toEqual(outcome.stores)
  } else if ('makes' in outcome) {
    const { partitions, configs } = await admin.describeTopic('made')
    expect([partitions.length, configs]).toEqual(outcome.makes)
  } else {
    expect(said).toContain(outcome.names)
    expect(said).not.toContain('secret')
    expect([out, await state()]).toEqual(['', before])
  }
}

describe.each([
  ['kcat', KCAT],
  ['rpk', RPK],
  ["Kafka's scripts", KAFKA],
  ['guesses', OTHERS],
])('%s', (_, cases) => {
  it.each(cases)('%s %s -> %j', (...one) => check(one))
})

describe('warnings', () => {
  it.each([
    [`consume syslog -e -f '.'`, '', '...', 'has no placeholder'],
    ['consume syslog -e -f yaml', '', 'yamlyamlyaml', 'has no placeholder'],
    [`consume syslog -c 1 -f '%k{hex}'`, '', 'a{hex}', 'prints {hex} as plain text'],
    ['produce out -H token:YQ== x', '', '', `name is "token:YQ"`],
  ])('%s -> its literal output and exit code 0, after a warning', async (line, input, out, words) => {
    const result = await vltava(line, { input })
    expect(result).toEqual({ code: 0, out, said: expect.stringMatching(/^Warning: /) })
    expect(result.said).toContain(words)
  })

  it.each([
    ['produce out FILE', '', 'use --file'],
    ['produce out -', '', 'standard input'],
    ['produce out', '{"topic":"t","partition":0,"offset":0,"value":"x"}\n', 'use --input json'],
    ['produce out', '\ufeffkey:value\n', 'use --input text'],
  ])('%s with the input %j -> refused, and nothing is stored', async (line, input, words) => {
    const before = await admin.listOffsets({ topic: 'out' })
    expect(await vltava(line, { input })).toMatchObject({ code: 2, said: expect.stringContaining(words) })
    expect(await admin.listOffsets({ topic: 'out' })).toEqual(before)
  })

  it.each(['', ' --json'])(
    "a target of Kafka's without --execute%s -> says what is missing",
    async (more) => {
      await admin.groups.reset({ group: 'g', to: 1, topics: ['syslog'] })
      expect((await vltava(`group reset g --to-earliest${more}`)).said).toMatch(
        /^Nothing has changed.*--execute/,
      )
    },
  )

  it("rpk's timestamp in group reset -> still an offset, and the error shows how to write a time", async () => {
    expect(await vltava('group reset g -t syslog --to 1622505600')).toMatchObject({
      code: 1,
      said: expect.stringContaining('--to @1622505600'),
    })
  })
})

const USER_PROPERTIES = ['-X sasl.username=', '-X user=']

it.each(USER_PROPERTIES)('%s -> as --user', async (flag) => {
  expect((await vltava(`topic list ${flag}ada`)).said).toContain('the user "ada" needs a password')
})

it('each spelling in the table of the manual -> has a case with the outcome of its row', () => {
  const rows = [
    ...readDocument('docs/reference/other-clis.md').matchAll(/^\| (.+?) \| (.+?) \| (yes|no) \|/gm),
  ]
  const cases = [...KCAT, ...RPK, ...KAFKA, ...OTHERS]
  const untested = rows.flatMap(([, command, spans, accepted]) => {
    const lines = cases
      .filter(([own, , outcome]) => {
        const isForCommand = command === 'any' || own.endsWith(command!.replaceAll('`', ''))
        return isForCommand && 'names' in outcome === (accepted === 'no')
      })
      .map(([, rest]) => ` ${rest} `)
    return [...spans!.matchAll(/`([^`]+)`/g)]
      .map(([, span]) => span!)
      .filter((span) => !USER_PROPERTIES.includes(span))
      .filter((span) => !lines.some((line) => line.includes(/^-[\w-]+$/.test(span) ? ` ${span} ` : span)))
      .map((span) => `${command} ${span}`)
  })
  expect(rows.length).toBeGreaterThan(40)
  expect(untested).toEqual([])
})

it.each([
  ['-X ssl.ca.location=absent', '--ca absent'],
  ['-X tls.ca=absent', '--ca absent'],
  ['-X ssl.certificate.location=absent', '--tls-cert absent'],
  ['-X tls.key=absent', '--tls-key absent'],
  ['--user ada -X sasl.mechanism=absent', '--user ada --sasl-mechanism absent'],
])('%s -> the same error as %s', async (theirs, ours) => {
  const result = await vltava(`topic list ${theirs}`)
  expect(result.code).not.toBe(0)
  expect(result).toEqual(await vltava(`topic list ${ours}`))
})
