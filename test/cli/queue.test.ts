import { PassThrough, Writable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { EXIT } from '../../src/cli/terminal/terminal.ts'
import { type Client, PermanentError, text } from '../../src/index.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'

let cluster: TestCluster
let client: Client

interface Run {
  /** Happens in place of the first write. */
  readonly cut?: 'Ctrl-C' | 'closed pipe'
  readonly isTty?: boolean
  readonly user?: string
}

const PASSWORD = 'a long password'

async function vltava(
  line: string,
  { cut, isTty = false, user = 'root' }: Run = {},
): Promise<{ code: number; out: string; said: string }> {
  const stop = new AbortController()
  let out = ''
  const stdout = new Writable({
    write: (chunk: Buffer, _encoding, written) => {
      if (cut === undefined) {
        out += chunk.toString()
        written()
      } else setImmediate(() => (cut === 'Ctrl-C' ? stop.abort() : written(new Error('EPIPE'))))
    },
  }).on('error', () => stop.abort())
  const stderr = new PassThrough({ encoding: 'utf8' })
  const code = await runCommand([...line.split(' '), '-b', cluster.bootstrap], {
    ...{ stdin: new PassThrough(), stdout: Object.assign(stdout, { isTTY: isTty }), stderr },
    ...{ isErrorTty: false, isInputTty: false, env: { VLTAVA_USER: user, VLTAVA_PASSWORD: PASSWORD } },
    ...{ interrupted: stop.signal, requireGracefulStop: () => {}, isOutputClosed: () => stdout.destroyed },
  })
  return { code, out: out.replaceAll(/ +/g, ' '), said: String(stderr.read() ?? '') }
}

const consume = (line: string, run?: Run): ReturnType<typeof vltava> => vltava(`consume -f %s ${line}`, run)
const sorted = (letters: string): string => letters.split('').toSorted().join('')

beforeAll(async () => {
  const settings = {
    login: 'required',
    authorizer: 'on',
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
  }
  cluster = await startCluster({ brokers: 1, sockets: true, settings })
  client = cluster.client()
  for (const name of ['root', 'mailer', 'viewer'])
    await client.admin.users.create({ name, password: PASSWORD })
  await client.admin.acls.add(
    (['topic', 'group', 'transactional-id', 'cluster'] as const).map((resource) => ({
      ...{ principal: 'User:root', operation: 'all', resource },
      name: resource === 'cluster' ? 'kafka-cluster' : '*',
    })),
  )
  for (const [name, values] of Object.entries({ t: 'abcdef', u: 'xy' })) {
    await client.admin.createTopic({ name })
    await client.topic(name, { value: text() }).sendAll(values.split('').map((value) => ({ value })))
  }
})
afterAll(() => cluster.stop())

describe('consume --queue', () => {
  it('--max-records and --exit-at-end -> each run goes on with the records that are left', async () => {
    for (const [options, out] of [
      ['-n 2', 'ab'],
      ['-n 1 -e --from end', 'c'],
      ['-n 9 -e', 'def'],
      ['-e', ''],
    ])
      expect(await consume(`t --queue count ${options}`)).toEqual({ code: 0, out, said: '' })
    expect(await consume('t --queue late -e --from end')).toEqual({ code: 0, out: '', said: '' })
  })

  it('--max-records across topics -> the surplus goes back, and no record is printed twice', async () => {
    const first = await consume('t u --queue both -n 3')
    expect(first).toMatchObject({ code: 0, out: expect.stringMatching(/^...$/) })
    expect(sorted(first.out + (await consume('t u --queue both -e')).out)).toBe('abcdefxy')
  })

  it.each([
    ['Ctrl-C', EXIT.interrupted],
    ['closed pipe', EXIT.done],
  ] as const)('%s during a write -> its records go back without losing an attempt', async (cut, code) => {
    expect(await consume(`u --queue cut${code}`, { cut })).toEqual({ code, out: '', said: '' })
    const attempts: string[] = []
    await client
      .topic('u', { value: text() })
      .work(`cut${code}`, ({ value, attempt }) => attempts.push(value + attempt), { limit: 2 }).done
    expect(attempts).toEqual(['x1', 'y1'])
  })

  it.each([
    ['--group g', '--group does not work with --queue'],
    ['-p 0', '--partition does not work'],
    ['--isolation read_committed', '--isolation does not work'],
    ['--causal', '--causal does not work'],
    ['--read-from any', '--read-from does not work'],
    ['--from 3', 'vltava queue reset'],
    ['--from -3', 'must be beginning, end or a time'],
  ])('%s -> a usage error', async (options, message) => {
    expect(await consume(`t --queue q ${options}`)).toMatchObject({
      code: EXIT.usage,
      said: expect.stringContaining(message),
    })
  })

  it('a misspelled topic, or the name of a consumer group -> an error, and no queue', async () => {
    await consume('t --group taken -n 1')
    expect(await consume('t --queue taken')).toMatchObject({
      code: EXIT.failed,
      said: expect.stringContaining('vltava group'),
    })
    expect(await consume('nothing --queue typo')).toMatchObject({ code: EXIT.failed, out: '' })
    expect((await vltava('queue list')).out).not.toMatch(/taken|typo/)
  })
})

describe('queue', () => {
  it('a worker with the ACLs of --worker fails a record -> describe, dlq and consume agree, and the policy stays', async () => {
    await vltava('acl add --allow-principal mailer --worker --topic u --group mail')
    await using mailer = cluster.client({ auth: { user: 'mailer', password: PASSWORD }, log: null })
    const reject = (): never => {
      throw new PermanentError('no')
    }
    await mailer.topic('u', { value: text() }).work('mail', reject, { limit: 1, retry: { attempts: 7 } }).done
    await consume('dlq.u.mail -n 1')
    expect((await consume('u --queue mail -e')).out).toBe('y')
    expect((await vltava('queue describe mail')).out.split('\n')).toEqual([
      'queue mail: 0 waiting, 0 active, 0 in backoff, 0 delayed, 1 dead; 0 members, coordinator 1',
      '',
      'TOPIC WAITING ACTIVE BACKOFF DELAYED DEAD',
      'retry.u.mail 0 0 0 0 0',
      'u 0 0 0 0 1',
      '',
      'TOPIC PARTITION WAITING ACTIVE BACKOFF OLDEST-UNFINISHED',
      'retry.u.mail 0 0 0 0 -',
      'u 0 0 0 0 -',
      '',
      'TOPIC ATTEMPTS BACKOFF LOCK ISOLATION DEAD-LETTER-TOPIC',
      'retry.u.mail 7 1s..5min 30s read_committed dlq.u.mail',
      'u 7 1s..5min 30s read_committed dlq.u.mail',
      '',
    ])
    expect((await vltava('queue list', { isTty: true })).out).toContain('\nmail 0 0 0 0 0 1\n')

    await vltava('acl add --allow-principal viewer --operation describe --topic u --group mail')
    const viewed = await vltava('queue describe mail --json', { user: 'viewer' })
    expect(viewed).toMatchObject({ code: 0, said: expect.stringContaining('were not counted') })
    expect(JSON.parse(viewed.out)).toMatchObject({ waiting: 0, dead: null, topics: [{ topic: 'u' }] })

    expect((await vltava('dlq list -t u -g mail')).out).toContain(' u/0@0 mail 1 - PermanentError: no\n')
    expect((await vltava('dlq replay -t u -g mail')).said).toBe('Replayed 1 letter to retry.u.mail.\n')
    expect((await consume('u --queue mail -e')).out).toBe('x')
  })

  it('reset and delete -> a table or JSON, and nothing without --to or --yes', async () => {
    await consume('t --queue again -e')
    expect(await vltava('queue reset again')).toMatchObject({ code: EXIT.usage })
    expect(await vltava('queue reset again --to -2 --dry-run')).toEqual({
      code: 0,
      out: 'TOPIC PARTITION BEFORE START-OFFSET WAITING\nt 0 6 4 2\n',
      said: 'Nothing has changed. Leave out --dry-run to store these offsets.\n',
    })
    expect(JSON.parse((await vltava('queue reset again -t t/0 --to 3 --json')).out)).toMatchObject({
      ...{ queue: 'again', dryRun: false },
      partitions: [{ before: 6, startOffset: 3 }],
    })
    expect((await consume('t --queue again -e')).out).toBe('def')
    expect(await vltava('queue delete again')).toMatchObject({ code: EXIT.usage })
    expect((await vltava('queue list')).out).toContain('\nagain 0\n')
    expect(await vltava('queue delete again --yes')).toEqual({
      ...{ code: 0, out: '' },
      said: 'Deleted queue "again".\n',
    })
    expect(await vltava('queue describe again')).toMatchObject({ code: EXIT.failed })
  })
})
