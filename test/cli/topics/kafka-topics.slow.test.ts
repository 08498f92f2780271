// Topics with the names and configs that Kafka allows.
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { withOptions } from '../../../src/base/display.ts'
import { runCommand } from '../../../src/cli/main.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { capture } from '../capture.ts'

let cluster: TestCluster

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1, sockets: true })
})
afterAll(() => cluster.stop())

const vltava = (line: string): ReturnType<typeof capture> =>
  capture((terminal) => runCommand(withOptions(line, ` -b ${cluster.bootstrap}`).split(' '), terminal))

async function done(line: string): Promise<string> {
  const { code, text } = await vltava(line)
  expect(code, text).toBe(0)
  return text
}

describe('topics as in Kafka', () => {
  it.each(['-x', '--json', '__x', '__proto__'])(
    'the name %s -> the suggested command creates it, and others use it',
    async (name) => {
      const { text } = await vltava(`topic describe -- ${name}`)
      await done(/create it with: vltava (.*)/.exec(text)![1]!)
      await done(`produce -- ${name} apples`)
      expect(await done(`consume --from beginning -n 1 --group g${name} -- ${name}`)).toContain('apples')
      expect(await done(`group describe g${name} --json`)).toContain(`"${name}"`)
      await done(`explain -- ${name}/0`)
      await done(`config alter --topic=${name} --set retention.ms=1d`)
      expect(await done('topic list')).toContain(name)
    },
  )

  it('a name with "-" in front of the options -> the error says where to put it', async () => {
    expect(await vltava('topic create -x')).toEqual({ code: 2, text: expect.stringContaining('"--": -- -x') })
  })

  it('a pattern -> matches names with "__", except the internal ones', async () => {
    await done('topic create __matched')
    await done('produce __matched pears')
    await using client = cluster.client()
    const consumer = client.consumer({ group: 'all', topics: [/^__(m|c)/], from: 'beginning' })
    for await (const { topic } of consumer) {
      expect([topic, ...consumer.assignment().map((one) => one.topic)]).toEqual(['__matched', '__matched'])
      break
    }
  })

  it('configs that do less than they say -> a note for each', async () => {
    expect(await done('topic create noted -c preallocate=true -c max.message.bytes=9MiB')).toMatch(
      /preallocate is stored, but has no effect.*\n.*above 8 MiB/,
    )
    expect(await done('config alter --topic noted --delete retention.m')).toContain(
      'retention.m is not a topic config',
    )
    expect(JSON.parse(await done('config describe --topic noted --json'))).toContainEqual(
      expect.objectContaining({ name: 'preallocate', value: 'true', hasEffect: false }),
    )
  })

  it('export, then apply -> nothing to change', async () => {
    const configs = [
      'cleanup.policy=',
      'max.message.bytes=2147483647',
      'min.cleanable.dirty.ratio=1e-20',
      'local.retention.ms=-2',
      'message.format.version=3.0',
      'leader.replication.throttled.replicas=*',
      'follower.replication.throttled.replicas=0:1',
    ]
    await done(`topic create -c ${configs.join(' -c ')} -- - -1 __exported`)
    const directory = await mkdtemp(join(tmpdir(), 'vltava-export-'))
    onTestFinished(() => rm(directory, { recursive: true }))
    const file = join(directory, 'cluster.yaml')
    const exported = await done('export')
    expect(exported).toMatch(/__exported.*max.message.bytes: 2147483647/s)
    await writeFile(file, exported)
    expect(await done(`apply -f ${file} --prune configs`)).toMatch(/No changes|Nothing to/i)
  })
})
