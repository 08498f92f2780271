// `vltava get`, `vltava erase`, and `vltava produce` with an id or a condition.

import { readFileSync } from 'node:fs'
import { Readable, Writable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { Nodes } from '../kafka/nodes.ts'
import { capture } from './capture.ts'

const nodes = new Nodes()
let bootstrap: string

async function vltava(line: string, input = '') {
  let out = ''
  const stdout = new Writable({
    write(chunk: Buffer, _encoding, done) {
      out += chunk.toString()
      done()
    },
  })
  const args = [...line.split(' '), '--bootstrap', bootstrap]
  const result = await capture((terminal) => runCommand(args, terminal), {
    stdout,
    stdin: Readable.from([Buffer.from(input)]),
  })
  return { ...result, out: out.trimEnd() }
}

beforeAll(async () => {
  bootstrap = (await nodes.start({})).url
  await vltava('topic create t --partitions 2 --config key.index=true')
  await vltava('topic create plain --partitions 1')
})
afterAll(() => nodes.stop())

describe('get and conditional produce', () => {
  it('several lines with a condition -> one append, whose version get prints', async () => {
    expect(await vltava('get t a')).toMatchObject({ code: 3, out: '' })
    const { out: version } = await vltava('produce t -K : --if-absent -H by=me', 'a:1\na:2\n')
    expect(await vltava(`get t a --after ${version}`)).toEqual({ code: 0, out: '2', text: '' })
    expect((await vltava('get t a --linearizable --read-from any')).text).toContain('leave out --read-from')
    expect(JSON.parse((await vltava('get t a --json')).out)).toMatchObject({ offset: 1, version })
    const refused = await vltava('produce t -k a --if-absent --json 3')
    expect([refused.code, JSON.parse(refused.out)]).toMatchObject([3, { currentVersion: version }])
    expect(await vltava(`produce t -k a -Z --if-version ${version}`, '\n')).toMatchObject({ code: 0 })
    expect(await vltava('get t a --json')).toMatchObject({ code: 3, out: 'null' })
  })

  it('a repeated id -> exit code 0 and the first version', async () => {
    const { out } = await vltava('produce t --id i 1 2')
    expect(await vltava('produce t --id i 3')).toEqual({
      code: 0,
      out,
      text: expect.stringContaining('2 records already stored'),
    })
  })

  it('a topic without the index -> only --if-end-offset works, and an error is not "absent"', async () => {
    expect(await vltava('produce plain --if-end-offset 0 1')).toMatchObject({ code: 0 })
    expect(await vltava('produce plain --if-end-offset 0 2')).toMatchObject({ code: 3 })
    expect(await vltava('produce plain --id i 3')).toMatchObject({ code: 1 })
    expect(await vltava('get plain a')).toMatchObject({ code: 1 })
  })

  it.each([
    ['-K : --id i x:1 y:2', 'line 2: with an id or a condition, all records need the same key'],
    ['-k x --id i --input json {"value":"1"} {', 'nothing was sent: line 2'],
    ['-k x --id i -H h=1 -H h=2 1', 'exactly one value'],
    ['-k x --id i', 'the input is empty'],
    ['-k x --id= 1', '--id: must have'],
    ['-k x --if-version= 1', 'use --if-absent'],
    ['-k x --if-absent --if-end-offset 0 1', 'only one of'],
    ['-k x --id i --delay 1s 1', 'leave out --delay'],
    ['-k x --id i --acks 1 1', '--acks all'],
    ['--if-absent 1', 'need a key'],
    ['--if-end-offset 0 1', '--if-end-offset needs a key or --partition'],
  ])('produce %s -> a usage error', async (flags, message) => {
    expect(await vltava(`produce t ${flags}`)).toMatchObject({
      code: 2,
      text: expect.stringContaining(message),
    })
    expect(await vltava('get t x')).toMatchObject({ code: 3 })
  })
})

describe('indexed topics', () => {
  it('get from one that expires -> a warning', async () => {
    await vltava('topic create brief --key-index --config retention.ms=1d')
    expect((await vltava('get brief a')).text).toContain('a quiet key becomes absent')
  })

  it("the manual's copy to more partitions -> every record in the order of its key, and the ids", async () => {
    const manual = readFileSync(new URL('../../docs/operations/tools.md', import.meta.url), 'utf8')
    const [, create, consume, produce] =
      /into an indexed topic[^`]+```sh\s+vltava (.+)\s+vltava (.+) \| vltava (.+)/.exec(manual)!
    const histories = async (topic: string) =>
      (await vltava(`consume ${topic} -e --json`)).out
        .split('\n')
        .map((line) => JSON.parse(line))
        .map(({ key, value, headers }) => ({ key: String(key), value, headers }))
        .sort((a, b) => a.key.localeCompare(b.key))
    const appends = ['-k k1 --id a -H by=me', '-k k1 --id b', '-k k2 --id a']
    await vltava('topic create accounts --key-index --partitions 2')
    for (const append of appends) {
      await vltava(
        'produce accounts -K :',
        Array.from({ length: 30 }, (_, i) => `k${i}:${append}\n`).join(''),
      )
      await vltava(`produce accounts ${append} first second`)
    }
    await vltava('produce accounts --id keyless 1')
    await vltava('produce accounts -k k1 -H vltava-id=a replayed')
    await vltava('produce accounts -k k3 -Z --id gone', '\n')
    const source = await histories('accounts')
    expect(source).toHaveLength(99)

    await vltava(create!)
    const { out } = await vltava(consume!)
    expect(await vltava(produce!, out)).toMatchObject({ code: 0 })
    for (const append of [...appends, '--id keyless', '-k k3 --id gone'])
      expect((await vltava(`produce accounts-wide ${append} again`)).text).toContain('already stored')
    expect(await histories('accounts-wide')).toEqual(source)

    await vltava('topic create no-ids --key-index --partitions 3')
    expect((await vltava('produce no-ids --input json', out)).text).toContain('only with --keep-ids')
    expect(await histories('no-ids')).toEqual(source)
  })

  it.each(['plain --input json', 't', 't --input json --id a', 't --input json -p 0'])(
    'produce %s --keep-ids -> refused',
    async (rest) => {
      expect(await vltava(`produce ${rest} --keep-ids {}`)).toMatchObject({
        code: 2,
        text: expect.stringContaining('--keep-ids'),
      })
    },
  )
})

it('erase -> the key is gone at once, and --status names the broker that still has its bytes', async () => {
  await vltava('produce t -k gone secret')
  expect(await vltava('erase t gone --status --json')).toMatchObject({ code: 3, out: 'null' })
  expect((await vltava('erase t gone --status')).out).toContain('pass --offset')
  expect(await vltava('erase t gone --status --offset 900')).toMatchObject({
    code: 3,
    out: expect.stringMatching(/^The log has no erasure .* offset 900 .* Check the key/),
  })
  expect((await vltava('erase t gone --offset 1')).text).toContain('--offset needs --status')
  expect(await vltava('get t gone')).toMatchObject({ out: 'secret' })
  const { offset } = JSON.parse((await vltava('erase t gone --json')).out)
  expect(await vltava('get t gone')).toMatchObject({ code: 3 })
  expect((await vltava('consume t --key gone --exit-at-end')).out).not.toContain('secret')
  expect(await vltava(`erase t gone --status --offset ${offset}`)).toMatchObject({
    code: 3,
    out: expect.stringMatching(/is pending, and due by .*\n {2}Broker 1 has yet to remove the records/),
  })
  expect((await vltava('erase plain gone')).text).toContain('needs a key index')
})

it('a key is erased during a copy -> the copy fails instead of bringing the records back unnoticed', async () => {
  for (const name of ['erased', 'early', 'late'])
    await vltava(`topic create ${name} --partitions 1 --key-index`)
  await vltava('produce erased -k ada secret')
  const before = await vltava('consume erased --json --exit-at-end')
  await vltava('erase erased ada')
  const after = await vltava('consume erased --json --exit-at-end')
  const out = `${before.out.trim()}\n${after.out}`
  const early = await vltava('produce early --input json --keep-ids', out)
  expect(early).toMatchObject({ code: 1, text: expect.stringContaining('Line 2 is the erasure') })
  expect(
    await vltava('produce late --input json --keep-ids', `${out.split('\n')[1]}\n`.repeat(2)),
  ).toMatchObject({ code: 0 })
})
