import { PassThrough, Writable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { EXIT } from '../../src/cli/terminal/terminal.ts'
import { type Client, msgpack, PermanentError, text } from '../../src/index.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'

let cluster: TestCluster
let client: Client

interface Run {
  /** Happens in place of the first write. */
  readonly cut?: 'Ctrl-C' | 'closed pipe'
  readonly isTty?: boolean
  readonly user?: string
  readonly input?: string
}

const PASSWORD = 'a long password'

async function vltava(
  line: string,
  { cut, isTty = false, user = 'root', input }: Run = {},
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
    ...{ stdin: new PassThrough().end(input), stdout: Object.assign(stdout, { isTTY: isTty }), stderr },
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

describe('jobs and policies', () => {
  beforeAll(async () => {
    const mail = client.topic('mail', { value: text() })
    await mail.create()
    await mail.sendAll(
      ['fails', '\u001b[2J', `x${'é'.repeat(3_000)}`].map((value) => ({ value, key: 'ada' })),
    )
    const fail = (): Promise<void> => Promise.reject(new Error('later'))
    await mail.work('post', fail, {
      limit: 1,
      deadLetter: false,
      retry: { backoff: '1h' },
      onError: () => {},
    }).done
  })

  it('jobs, status and retry -> printable tables, pages and exit codes', async () => {
    expect(await vltava('queue jobs post --limit 1')).toEqual({
      code: EXIT.done,
      out: 'JOB STATE ATTEMPT DUE-IN WORKER KEY VALUE\nmail/0@1 waiting 1 - - ada \\u001b[2J\n',
      said: 'There are more jobs. Continue with --from mail/0@2\n',
    })
    expect((await vltava('queue jobs post --from mail/0@2 -t mail/0')).out).toContain(
      `ada x${'é'.repeat(39)}...`,
    )
    expect(JSON.parse((await vltava('queue jobs post --state backoff --json')).out)).toMatchObject({
      jobs: [{ offset: 0, attempt: 2, preview: { key: 'ada', value: 'fails' } }],
      next: null,
    })
    expect(await vltava('queue retry post mail/0@1')).toMatchObject({
      code: EXIT.failed,
      said: expect.stringContaining('not in backoff'),
    })
    expect((await vltava('queue retry post')).said).toBe('Ended the backoff of 1 job.\n')
    expect((await vltava('queue status post mail/0@0')).out).toContain('mail/0@0 waiting 2')
  })

  it('queue result -> prints the value, escaped on a terminal, or fails with the error of the job', async () => {
    const words = client.topic('words', { value: text() })
    const results = client.topic('echoes', { value: text(), tombstones: true })
    await words.create({ partitions: 1, queue: true })
    await results.create({ keyIndex: true })
    await words.sendAll(['\u001b[2J', '', 'bad'].map((value) => ({ value })))
    const echo = ({ value }: { value: string }): string | null => {
      if (value === 'bad') throw new PermanentError('a bad word')
      return value || null
    }
    await words.work('echo', echo, { results, limit: 3 }).done
    const result = (rest: string, run?: Run) =>
      vltava(`queue result echo --results echoes words/0@${rest}`, run)
    expect(await result('0')).toEqual({ code: EXIT.done, out: '\u001b[2J\n', said: '' })
    expect((await result('0', { isTty: true })).out).toBe('\\u001b[2J\n')
    expect(JSON.parse((await result('1 --json')).out)).toMatchObject({ offset: 1, value: null })
    expect(await result('2')).toEqual({
      code: EXIT.failed,
      out: '',
      said: expect.stringContaining('a bad word'),
    })
  })

  it.each([
    ['retry post reminder-42', 'topic/partition@offset'],
    ['jobs post --state done', '--state'],
    ['retry post mail/0@0 -t mail', 'not both'],
    ['pin post --global-concurrency 0', 'queue pause'],
    ['pin post --rate-limit 100', '100/1s'],
    ['pin post --jitter 50', '0 to 1'],
  ])('queue %s -> a usage error with %j', async (line, hint) => {
    expect(await vltava(`queue ${line}`)).toMatchObject({
      code: EXIT.usage,
      said: expect.stringContaining(hint),
    })
  })

  it('ACLs -> hidden topics and their conflicts are left out; content needs read; a pin needs no topic', async () => {
    await client.admin.users.create({ name: 'ops', password: PASSWORD })
    const asOps = (line: string): ReturnType<typeof vltava> => vltava(`queue ${line}`, { user: 'ops' })
    const allow = (
      operation: 'describe' | 'read' | 'alter-configs',
      resource: 'group' | 'topic',
    ): Promise<unknown> =>
      client.admin.acls.add([
        { principal: 'User:ops', operation, resource, name: resource === 'group' ? 'rivals' : 'mail' },
      ])
    const workers = [3, 4].map((attempts) =>
      client
        .topic('mail', { value: text() })
        .work('rivals', () => {}, { deadLetter: false, retry: { attempts } }),
    )
    await Promise.all(workers.map((worker) => worker.ready()))
    await allow('describe', 'group')
    expect((await vltava('queue describe rivals')).out).toMatch(
      /1 worker .* requested retry.attempts \d for mail/,
    )
    expect((await asOps('describe rivals --json')).out).not.toContain('mail')
    expect((await asOps('jobs rivals')).said).toContain('ACLs hide topics')
    expect((await asOps('pause rivals')).said).toContain('alter-configs')
    await allow('alter-configs', 'group')
    for (const verb of ['pin', 'unpin']) expect((await asOps(`${verb} rivals`)).code).toBe(EXIT.done)
    await allow('describe', 'topic')
    expect((await asOps('status rivals mail/0@0 --json')).out).toContain('"preview":null')
    await allow('read', 'topic')
    expect((await asOps('status rivals mail/0@0')).out).toContain('ada fails')
    await Promise.all(workers.map((worker) => worker.close()))
  })

  it('pin and pause -> shown, exported, pruned and applied with warnings, and kept by a deletion', async () => {
    const flags =
      '--attempts 9 --backoff 2s --max-backoff 1m --jitter 0.5 --lock-duration 20s --order-by-key true --global-concurrency 7 --rate-limit 100/m'
    const { out: policy } = await vltava(`queue pin post ${flags}`)
    expect(policy).toMatch(/mail 9 2s..1min 20s.*mail by key 7 100\/1m 50%/s)
    expect((await vltava('queue pause post --json')).out).toBe('{"queue":"post","isPaused":true}\n')
    expect((await vltava('queue list')).out).toMatch(/^QUEUE MEMBERS PAUSED\n.*post 0 yes/s)
    const { out: described } = await vltava('queue describe post')
    expect(described).toMatch(/The queue is paused.*The policy is pinned/s)

    const exported = await vltava('export --only groups --json')
    expect(exported.said).toContain('Queue "post" is paused')
    const apply = async (input: string): Promise<string> =>
      Object.values(
        await vltava('apply -f - --prune group-configs --allow-mass-delete --yes', { input }),
      ).join(' ')
    expect(await apply('groups: [{ name: post }]\n')).toMatch(/^0 .*unpins the policy/s)
    expect((await vltava('queue describe post')).out).toContain('The queue is paused')
    expect(await apply('groups: [{ name: post, configs: { share.paused: false } }]\n')).toMatch(
      /^0 .*this resumes it/s,
    )
    expect((await vltava('queue describe post')).out).not.toMatch(/paused|pinned|by key/)
    expect(await apply(exported.out)).toMatch(/^0 .*This pauses the queue/s)
    expect((await vltava('queue describe post')).out).toBe(described)

    expect((await vltava('queue pin post --global-concurrency none --rate-limit none')).out).toContain(
      'mail by key none none 50%',
    )
    expect((await vltava('queue delete post --yes')).said).toMatch(/will be paused too.*will be pinned too/s)
    for (const verb of ['resume', 'unpin']) expect((await vltava(`queue ${verb} post`)).code).toBe(EXIT.done)
  })
})

describe('a job by its id', () => {
  beforeAll(async () => {
    const exports = client.topic('exports', { value: msgpack<{ name: string }>() })
    const results = client.topic('files', { value: msgpack<string>() })
    await exports.create({ partitions: 1, keyIndex: true })
    await results.create({ keyIndex: true })
    for (const id of ['good', 'bad', 'busy', 'next', 'last'])
      await exports.send({ name: id }, { id, key: 'ada' })
    await exports.send({ name: 'later' }, { id: 'later', delay: '1h' })
    const write = ({ value: { name } }: { value: { name: string } }): string => {
      if (name === 'good') return 'good.csv'
      throw name === 'bad' ? new PermanentError('no\u001b[2J\ndisk') : new Error('locked')
    }
    await exports.work('writers', write, {
      results,
      limit: 3,
      deadLetter: false,
      retry: { backoff: '1h' },
      onError: () => {},
    }).done
  })

  it('status and result -> the outcome and an escaped error; the JSON keeps its released state', async () => {
    for (const job of ['bad -k ada', 'exports/0@1'])
      expect((await vltava(`queue status writers ${job}`)).out).toMatch(
        /\nexports\/0@1 failed 1 - - ada {"name":"bad"} finished\nId: bad\nLast error: .*no\\u001b\[2J\\u000adisk\n$/,
      )
    expect(JSON.parse((await vltava('queue status writers exports/0@1 --json')).out)).toMatchObject({
      state: 'finished',
      attempt: null,
      preview: { valueEncoding: 'base64' },
      status: { state: 'failed', id: 'bad' },
    })
    expect((await vltava('queue status writers good -k ada')).out).toMatch(
      /\nexports\/0@0 succeeded .* finished\n/,
    )
    expect((await vltava('queue status writers busy -k ada')).out).not.toContain('finished')
    expect((await vltava('queue status writers later')).out).toContain('"later" delayed')
    expect((await vltava('queue result writers good -k ada --results files', { isTty: true })).out).toBe(
      '"good.csv"\n',
    )
  })

  it.each([
    ['status writers good', EXIT.failed, 'An id is scoped to its key'],
    ['cancel writers next -k bob --json', EXIT.failed, 'An id is scoped to its key'],
    ['cancel writers good -k ada', EXIT.failed, 'was not cancelled. A worker has completed it.'],
    ['cancel writers exports/0@1', EXIT.failed, 'was not cancelled. It failed for good.'],
    ['cancel nobody good -t exports', EXIT.failed, 'no worker of nobody'],
    ['cancel nobody files/0@0', EXIT.failed, 'no queue'],
    ['purge writers', EXIT.usage, '--yes'],
  ])('queue %s -> exit code %d: %s', async (line, code, message) => {
    expect(await vltava(`queue ${line}`)).toMatchObject({ code, said: expect.stringContaining(message) })
  })

  it('a queue of two topics -> an id needs --topic, and that topic the key index', async () => {
    await client.admin.queues.reset({ queue: 'two', topics: ['exports', 't'], to: 'beginning' })
    expect(await vltava('queue cancel two good')).toMatchObject({
      code: EXIT.usage,
      said: expect.stringContaining('--topic, because the queue reads exports, t'),
    })
    expect((await vltava('queue status two good -k ada -t exports')).out).toContain('exports/0@0 waiting')
    expect((await vltava('queue status two good -t t')).said).toMatch(/key.index/)
  })

  it('cancel and purge -> the jobs are cancelled, those in backoff only on request', async () => {
    for (const job of ['next -k ada', 'exports/0@3', 'later'])
      expect(await vltava(`queue cancel writers ${job}`)).toMatchObject({
        code: EXIT.done,
        said: expect.stringContaining('is cancelled'),
      })
    expect((await vltava('queue purge writers --yes')).said).toBe('Cancelled 1 job.\n')
    expect((await vltava('queue status writers busy -k ada')).out).toMatch(/ backoff .*Last error: .*locked/s)
    expect((await vltava('queue purge writers -t exports/0 --include-backoff --yes --json')).out).toBe(
      '{"queue":"writers","purged":1,"warnings":[]}\n',
    )
    expect((await vltava('queue status writers last -k ada')).out).toMatch(
      /exports\/0@4 cancelled .* finished\n/,
    )
  })

  it('timer schedule --skip-if-unfinished -> stored only for a topic with the key index', async () => {
    const rest = 'yearly hi --cron @yearly --skip-if-unfinished'
    expect(await vltava(`timer schedule exports ${rest}`)).toMatchObject({ code: EXIT.done })
    expect(await vltava(`timer schedule t ${rest}`)).toMatchObject({
      code: EXIT.failed,
      said: expect.stringMatching(/key.index/),
    })
  })
})
