import {
  chmodSync,
  lstatSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable, Writable } from 'node:stream'
import fc from 'fast-check'
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { fetchState } from '../../../src/cli/apply/actual-state.ts'
import { SECTIONS } from '../../../src/cli/apply/apply-file.ts'
import { writeApplyFile } from '../../../src/cli/apply/export.ts'
import { runCommand } from '../../../src/cli/main.ts'
import type { Terminal } from '../../../src/cli/terminal/terminal.ts'
import type { OngoingReassignment } from '../../../src/client/admin/reassign-calls.ts'
import { APPLY_FILE_MAX_BYTES } from '../../../src/model/limits.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'
import { capture } from '../capture.ts'
import { clusterContents, EMPTY_CLUSTER } from './states.ts'

const PRUNE_ALL = '--prune topics,configs,acls,quotas,broker-settings'
const FILE = `
brokerSettings: { log.cleaner.backoff.ms: 20s }
topics:
  - { name: orders, partitions: 2, replicationFactor: 2, observers: 1, configs: { retention.ms: 30d } }
  - { name: 1.10 }
acls:
  - { allow: team, operation: [describe, describe-configs, create], topic: orders* }
quotas:
  - { clientId: <default>, consumer_byte_rate: 10MiB }
`

const directory = makeDirectory('apply')
let cluster: TestCluster

type Result = Awaited<ReturnType<typeof capture>>
const as = (user: string): Partial<Terminal> => ({
  env: { VLTAVA_USER: user, VLTAVA_PASSWORD: `of-${user}` },
})
const vltava = (line: string, given: Partial<Terminal> = {}): Promise<Result> =>
  capture((terminal) => runCommand([...line.trim().split(' '), '-b', cluster.bootstrap], terminal), {
    ...as('admin'),
    ...given,
  })
const apply = (file: string, flags = '', given: Partial<Terminal> = {}): Promise<Result> =>
  vltava(`apply -f - ${flags}`, { stdin: Readable.from([Buffer.from(file)]), ...given })
const ends = (code: number, text: RegExp): object => ({ code, text: expect.stringMatching(text) as unknown })
const topicNames = async (): Promise<string> => (await vltava('topic list')).text.trim().replaceAll('\n', ' ')

async function emptyCluster(): Promise<void> {
  const file = 'brokerSettings: {}\ntopics: []\ngroups: []\nacls: []\nquotas: []'
  const { code, text } = await apply(
    file,
    `${PRUNE_ALL},group-configs --prune-topic dlq.a.b --allow-mass-delete --yes`,
  )
  expect(code, text).toBe(0)
}

beforeAll(async () => {
  const settings = { login: 'required', authorizer: 'on', 'super.users': 'User:admin' }
  cluster = await startCluster({ brokers: 3, sockets: true, settings })
  for (const name of ['admin', 'team'])
    await cluster.client().admin.users.create({ name, password: `of-${name}` })
})
beforeEach(emptyCluster)
afterAll(async () => {
  await cluster.stop()
  removeDirectory(directory)
})

describe('vltava apply', () => {
  it('dry run, check, apply, and again -> only the apply changes something', async () => {
    expect(await apply(FILE, '--dry-run')).toEqual(ends(0, /^\+ topic orders: 2 partitions.*7 changes/ms))
    expect(await apply(FILE, '--check --json')).toEqual(ends(3, /^\{"status":"planned","changes":\[.*\}\n$/))
    expect(await topicNames()).toBe('')
    expect(await apply(FILE)).toEqual(ends(0, /Made 7 changes/))
    expect(await apply(FILE, `${PRUNE_ALL} --check`)).toEqual({ code: 0, text: 'Nothing to change.\n' })
    const changed = FILE.replace('partitions: 2', 'partitions: 3').replace('30d', '1d')
    expect(await apply(changed, '--yes')).toEqual(ends(0, /Keys move.*30d -> 1d\n.*older than 1 d/s))
    expect(await apply(changed, '--check')).toMatchObject({ code: 0 })
  })

  it('another replication factor -> changed, by apply and by topic alter; export omits one that nobody chose', async () => {
    const file = (factor: number): string => `topics: [{ name: a, replicationFactor: ${factor} }]`
    await cluster.client().admin.brokers.cordon({ broker: 3 })
    await apply('topics: [{ name: a, replicationFactor: 2 }, { name: b }]')
    await cluster.client().admin.brokers.uncordon({ broker: 3 })
    const { text } = await vltava('export --only topics --json')
    expect(text).toMatch(/"a",\s+"partitions": 1,\s+"replicationFactor": 2.*"b",\s+"partitions": 1\s+\}/s)
    expect(text).toContain('b has replication factor 2, which is below the default')
    expect(await apply(file(3))).toEqual(ends(0, /topic a: replication factor 2 -> 3/))
    expect(await apply(file(3), '--check')).toMatchObject({ code: 0 })
    expect(await vltava('topic alter a b --replication-factor 3 --wait --throttle 1MiB')).toEqual(
      ends(0, /a has replication factor 3.*b has replication factor 3/s),
    )
    expect(await apply(file(1))).toEqual(ends(2, /--allow-fewer-replicas/))
    expect(await apply(file(1), '--allow-fewer-replicas')).toEqual(ends(0, /3 -> 1/))
    expect(await vltava('topic alter b missing -r 2')).toEqual(ends(1, /no topic "missing"/))
    expect(await vltava('topic alter b -r 2', as('team'))).toMatchObject({ code: 1 })
    expect(await apply('topics: [{ name: b, replicationFactor: 3 }]', '--check')).toMatchObject({ code: 0 })
  })

  it('a problem that only the cluster can tell -> nothing changes', async () => {
    const result = await apply(FILE.replace('1.10', '1.10, replicationFactor: 4'), '--json')
    expect(result).toEqual(ends(2, /"status":"refused".*"line":5.*\nstandard input:5: .*needs 4 brokers/))
    expect(await apply(FILE, '--dry-run')).toEqual(ends(0, /7 changes to make/))
  })

  it.each([
    ['-f absent.yaml', /absent.yaml cannot be read/],
    ['-f a -f b', /given twice/],
    ['-f - --prune all', /--prune: must be one of/],
    ['-f - --prune acls --only topics', /--only skips acls/],
    ['-f -', /larger than the limit of 8.0 MiB/],
  ])('%s -> a usage error', async (flags, message) => {
    expect(
      await vltava(`apply ${flags}`, { stdin: Readable.from([Buffer.alloc(APPLY_FILE_MAX_BYTES + 1)]) }),
    ).toEqual(ends(2, message))
  })

  it('pruning that deletes records -> needs --yes or the answer yes, and spares the internal topic', async () => {
    await apply(FILE)
    await vltava('group reset any --topic orders --to beginning')
    const path = join(directory, 'less.yaml')
    writeFileSync(path, 'topics: [{ name: orders }]')
    const answering = (answer: string): Partial<Terminal> => ({
      isInputTty: true,
      isErrorTty: true,
      stdin: new PassThrough().end(answer),
    })
    await vltava('config alter --all-brokers --set log.retention.ms=7d')
    expect(await vltava(`apply -f ${path} --prune configs`)).toEqual(
      ends(2, /records of topic orders permanently; add --yes/),
    )
    await vltava('config alter --all-brokers --delete log.retention.ms')
    expect(await vltava(`apply -f ${path} --prune topics`)).toEqual(ends(2, /add --yes/))
    for (const answer of ['no\n', ''])
      expect(await vltava(`apply -f ${path} --prune topics`, answering(answer))).toEqual(ends(1, /not yes/))
    expect(await topicNames()).toBe('1.10 orders')
    expect(await vltava(`apply -f ${path} --prune topics`, answering('yes\n'))).toMatchObject({ code: 0 })
    expect((await vltava('topic list --internal')).text).toBe('__consumer_offsets\norders\n')
  })

  it('a shorter retention in the file -> needs --yes', async () => {
    await apply('topics: [{ name: orders, configs: { retention.ms: 30d } }]')
    const shorter = 'topics: [{ name: orders, configs: { retention.ms: 1d } }]'
    expect(await apply(shorter)).toEqual(ends(2, /records of topic orders permanently; add --yes/))
    expect(await apply(shorter, '--check')).toMatchObject({ code: 3 })
    expect(await apply(shorter, '--yes')).toMatchObject({ code: 0 })
    expect(await apply(shorter, '--check')).toMatchObject({ code: 0 })
  })

  it('a topic without a retention -> has no limit and no drift, and a limit for it is announced', async () => {
    const file = 'topics: [{ name: plain }]'
    await apply(file)
    expect(await apply(file, '--check --prune configs')).toMatchObject({ code: 0 })
    expect(await apply('topics: [{ name: plain, configs: { retention.ms: 30d } }]')).toEqual(
      ends(2, /-1 \(default\) -> 30d\n.*older than 30 d/s),
    )
    await vltava('topic delete plain --yes')
  })

  it('three runs at once -> all succeed, and the cluster matches', async () => {
    const results = await Promise.all([apply(FILE), apply(FILE), apply(FILE)])
    expect(results).toMatchObject([{ code: 0 }, { code: 0 }, { code: 0 }])
    expect(await apply(FILE, '--check')).toMatchObject({ code: 0 })
  })

  it('another client creates a topic after the diff -> a failure, and the next run makes it match', async () => {
    const stdout = new Writable({
      highWaterMark: 1,
      write: (_chunk, _encoding, done) =>
        void cluster
          .client()
          .admin.createTopic({ name: 'late' })
          .then(() => done()),
    })
    const file = 'topics: [{ name: late, partitions: 2 }]'
    expect(await apply(file, '', { stdout })).toEqual(ends(1, /differ from the file/))
    expect(await apply(file)).toEqual(ends(0, /1 -> 2 partitions/))
  })

  it('an interrupt between two changes -> the next run makes the rest', async () => {
    const controller = new AbortController()
    const { prototype } = cluster.client().admin.quotas.constructor as { prototype: { set(): Promise<void> } }
    const spy = vi.spyOn(prototype, 'set').mockImplementation(() => {
      controller.abort()
      return Promise.reject(new Error('closed'))
    })
    const result = await apply(FILE, '', { interrupted: controller.signal }).finally(() => spy.mockRestore())
    expect(result).toEqual(ends(130, /Made 3 of 7 changes. Run the command again/))
    expect(await apply(FILE)).toEqual(ends(0, /Made 4 changes/))
  })

  it('a user with ACLs for a prefix -> may apply that part, and export it only with --allow-partial', async () => {
    await apply(FILE)
    expect(await apply(FILE, '', as('team'))).toEqual(
      ends(2, /:5: User:team lacks the permission "describe" on topic 1.10.*\n.*4 problems/),
    )
    expect(await apply('topics: [{ name: orders.eu }]', '', as('team'))).toEqual(ends(0, /Made 1 change/))
    expect(await vltava('export', as('team'))).toEqual(ends(1, /Topics may be missing.*nothing was written/s))
    expect(await vltava('export --only topics --allow-partial', as('team'))).toEqual(
      ends(0, /^Warning: .*is partial.*name: orders.eu/s),
    )
  })

  it.each(['', ' --json'])(
    'a partial export%s -> applies, but never prunes the topics that its user could not see',
    async (format) => {
      await apply(FILE)
      const { text } = await vltava(`export --allow-partial${format}`, as('team'))
      const file = text.replace(/^Warning: .*\n/gm, '')
      expect(await apply(file, '--prune topics --yes')).toEqual(ends(2, /:2: This export is partial/))
      expect(await apply(file, '--prune configs')).toEqual(ends(0, /Nothing to change/))
      expect(await topicNames()).toBe('1.10 orders')
    },
  )

  it('an administrator hands over its own permission -> every change is made', async () => {
    await apply(
      'acls: [{ allow: team, operation: all, cluster: true }, { deny: eve, operation: read, topic: a }]',
    )
    const file =
      'acls: [{ allow: next, operation: all, cluster: true }]\nquotas: [{ user: a, request_percentage: 5 }]'
    expect(await apply(file, '--prune acls --allow-mass-delete', as('team'))).toEqual(
      ends(0, /takes a permission from you.*Made 4 changes/s),
    )
  })
})

describe('vltava export', () => {
  it('seeded files, applied to an empty cluster -> the export is the same file, and applies as no change', async () => {
    for (const content of fc.sample(clusterContents, { seed: 31, numRuns: 6 })) {
      const { text } = writeApplyFile({ ...EMPTY_CLUSTER, ...content }, SECTIONS, 'yaml')
      expect(await apply(text)).toMatchObject({ code: 0 })
      expect(await vltava('export')).toEqual({ code: 0, text })
      expect(await apply((await vltava('export --json')).text, PRUNE_ALL)).toEqual({
        code: 0,
        text: 'Nothing to change.\n',
      })
      await emptyCluster()
    }
  })

  it.each([
    ['ends before the moves are listed', [true, false, false]],
    ['goes on', [true, true, true]],
    ['starts before they are listed', [false, true, true]],
    ['starts after they are listed', [false, false, true]],
  ])('a move that %s -> its extra replica does not count', async (_when, [before, isListed, after]) => {
    await apply('topics: [{ name: orders, replicationFactor: 2 }]')
    const { admin } = cluster.client()
    const still = await admin.surveys.metadata()
    const topics = still.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((partition) => ({ ...partition, replicas: [1, 2, 3] })),
    }))
    const moving = { ...still, topics }
    const move = { topic: 'orders', partition: 0, target: [1, 3] } as unknown as OngoingReassignment
    vi.spyOn(admin.surveys, 'metadata')
      .mockResolvedValueOnce(before ? moving : still)
      .mockResolvedValueOnce(after ? moving : still)
    vi.spyOn(admin, 'listReassignments').mockResolvedValueOnce(isListed ? [move] : [])
    expect((await fetchState(admin, [])).topics).toMatchObject([
      { name: 'orders', replicaCounts: [{ replicationFactor: 2 }] },
    ])
  })

  it('--output -> keeps the link and the mode, and a failure keeps the old content', async () => {
    const [target, link] = [join(directory, 'target.json'), join(directory, 'link.json')]
    writeFileSync(target, 'old')
    chmodSync(target, 0o640)
    symlinkSync(target, link)
    expect(await vltava(`export -o ${link}`, as('team'))).toMatchObject({ code: 1 })
    expect(readFileSync(target, 'utf8')).toBe('old')
    expect(await vltava(`export -o ${link} --only acls`)).toMatchObject({ code: 0 })
    expect(JSON.parse(readFileSync(target, 'utf8'))).toEqual({ acls: [] })
    expect([lstatSync(link).isSymbolicLink(), statSync(target).mode & 0o777]).toEqual([true, 0o640])
    expect(readdirSync(directory).filter((name) => name.startsWith('.'))).toEqual([])
    expect(await vltava(`export -o ${directory}`)).toEqual(ends(1, /cannot be written/))
  })
})

describe('a topic of jobs', () => {
  it('created with --queue -> exported, and a file that turns it off needs --yes', async () => {
    await vltava('topic create emails --queue')
    const { text } = await vltava('export')
    expect(text).toMatch(/retention.wait.for.queues: "?true/)
    expect(await apply(text.replace(/(queues: "?)true/, '$1false'))).toEqual(
      ends(2, /can delete unfinished jobs.*add --yes/s),
    )
  })
})

it('a tiered topic in a cluster without a store -> refused by the plan', async () => {
  expect(await apply('topics: [{ name: old, configs: { remote.storage.enable: true } }]')).toEqual(
    ends(2, /:\d+.*needs an object store/),
  )
})

describe('an indexed topic', () => {
  it('the index is added in the file -> one run adds it', async () => {
    await vltava('topic create later --partitions 2')
    const file = 'topics: [{ name: later, configs: { key.index: true } }]'
    expect(await apply(file)).toEqual(ends(0, /key index is permanent/))
    expect(await apply(file)).toEqual(ends(0, /no changes|nothing/i))
  })

  it('created with --key-index -> exported, and the plan refuses what the index rules out', async () => {
    await vltava('topic create accounts --key-index --partitions 7')
    const { text } = await vltava('export')
    expect(text).not.toContain('min.compaction.lag.ms')
    expect(await apply(text)).toEqual(ends(0, /no changes|nothing/i))
    expect(await apply(text.replace(/(key.index: "?)true/, '$1false'))).toEqual(
      ends(2, /:\d+.*which is fixed/),
    )
    expect(await apply(text.replace('partitions: 7', 'partitions: 8'))).toEqual(
      ends(2, /:\d+.*cannot get more partitions/),
    )
  })
})

describe('group configs', () => {
  const GROUPS = `
topics: [{ name: 1e-3, configs: { errors.deadletterqueue.group.enable: true } }]
groups:
  - { name: 1.10, configs: { consumer.session.timeout.ms: 50s } }
  - { name: senders, configs: { share.delivery.count.limit: 7, errors.deadletterqueue.topic.name: 1e-3 } }
`
  const stored = async () =>
    [...(await cluster.client().admin.groups.listConfigs())].map(([name, configs]) => [
      name,
      Object.fromEntries(configs),
    ])

  it('exported, and applied to an empty cluster -> the same, with the dead-letter topic first', async () => {
    expect(await apply(GROUPS)).toEqual(
      ends(0, /~ group 1.10\n +consumer.session.timeout.ms: \(not set\) -> 50s/),
    )
    const { text } = await vltava('export')
    expect(await apply(text, '--check --prune group-configs')).toEqual(ends(0, /Nothing to change/))
    await emptyCluster()
    expect(await stored()).toEqual([])
    await apply(text)
    expect(await stored()).toEqual([
      ['1.10', { 'consumer.session.timeout.ms': '50000' }],
      ['senders', { 'share.delivery.count.limit': '7', 'errors.deadletterqueue.topic.name': '1e-3' }],
    ])
  })

  it('the file lacks them -> kept, unless they are pruned on purpose', async () => {
    await apply(GROUPS)
    expect(await apply('groups: []')).toEqual(ends(0, /kept \(see --prune group-configs\)/))
    expect(await apply('groups: []', '--prune group-configs')).toEqual(ends(2, /3 of the 3 group configs/))
    expect(await stored()).toHaveLength(2)
  })

  it('without the permissions -> no export, and no change', async () => {
    expect(await vltava('export --only groups', as('team'))).toEqual(ends(1, /The section groups is missing/))
    await apply('acls: [{ allow: team, operation: [describe, describe-configs], cluster: true }]')
    expect(await apply(GROUPS, '--only groups', as('team'))).toEqual(
      ends(2, /"alter-configs" on group senders/),
    )
  })
})
