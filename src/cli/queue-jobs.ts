// `vltava queue jobs | status | retry | cancel | purge | result`: the commands that inspect and change the jobs of a queue. A queue is a
// Kafka share group, and a job is one of its records. A job is "in backoff" while it waits for its next attempt after a failure.
import type { Command } from 'commander'
import { duration, plural, printableLine } from '../base/display.ts'
import {
  JOB_LIST_MAX,
  type JobAddress,
  type ListJobsOptions,
  type QueueJob,
} from '../client/admin/queues/job-calls.ts'
import { jobName, parseJobName } from '../client/admin/queues/queue-text.ts'
import type { Client } from '../client/client.ts'
import { likelyMsgpack } from '../client/common/msgpack-text.ts'
import {
  describeCancellation,
  type JobReport,
  type JobTarget,
  jobHandle,
  jobTopics,
  lookUpJob,
  targetName,
} from '../client/job-lookup.ts'
import { bytes } from '../client/typed/codecs/codec.ts'
import { type JobState, LISTED_JOB_STATES } from '../model/queues/jobs.ts'
import { printableBytes } from './records/record-format.ts'
import { encodeBytes } from './records/record-json.ts'
import { type CommonOptions, requireYes, withClient } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { jsonLine, type Paint, painter, table } from './terminal/output.ts'
import {
  EXIT,
  isOutputTty,
  printToStderr,
  type Terminal,
  UsageError,
  wallMs,
  write,
} from './terminal/terminal.ts'
import { parseChoice, parseDuration, parseInteger, parsePartitionName } from './terminal/text-options.ts'

const CELL_MAX_CHARACTERS = 40
const JOB_HEADER = 'JOB STATE ATTEMPT DUE-IN WORKER KEY VALUE'
const FINAL_OFFSET_STATES: readonly JobState[] = ['finished', 'deleted', 'no-record']
const TOPIC_OPTION = ['-t, --topic <topic[/partition]>', 'only this topic or partition'] as const

const JOB_HELP = 'topic/partition@offset, such as emails/0@41'

interface ScopeOptions extends CommonOptions {
  readonly topic?: string
}

interface PurgeOptions extends ScopeOptions {
  readonly includeBackoff?: boolean
  readonly yes?: boolean
}

interface JobsOptions extends ScopeOptions {
  readonly state: string
  readonly limit: string
  readonly from?: string
}

interface JobFlags extends CommonOptions {
  readonly topic?: string
  readonly key?: string
}

interface ResultFlags extends JobFlags {
  readonly results: string
  readonly timeout: string
}

export function addJobCommands(named: (name: string) => Command, run: RunAction): void {
  named('jobs')
    .description('list the jobs that are waiting, active or in backoff, without taking them')
    .option('--state <state>', LISTED_JOB_STATES.join(', '), 'waiting')
    .option(...TOPIC_OPTION)
    .option('--limit <count>', 'at most this many jobs', '100')
    .option('--from <job>', `begin at this job: ${JOB_HELP}`)
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava queue jobs senders', 'vltava queue jobs senders --state backoff'))
    .action(run(list))
  withJobArgument(named('status'))
    .description('show the state or outcome of one job, and its last error')
    .option('--json', 'print one JSON object; its field "status" has the outcome and the last error')
    .addHelpText('after', '\nExits with 1 if no job has the id.')
    .addHelpText(
      'after',
      examples('vltava queue status senders emails/0@41', 'vltava queue status senders welcome-7 --key ada'),
    )
    .action(run(status))
  named('retry')
    .argument('[job]', `only this job: ${JOB_HELP}`)
    .description('retry the jobs in backoff now; for dead letters, use vltava dlq replay')
    .option(...TOPIC_OPTION)
    .option('--json', 'print one JSON object')
    .addHelpText('after', '\nExits with 1 if the given job was not in backoff.')
    .addHelpText('after', examples('vltava queue retry senders', 'vltava queue retry senders emails/0@41'))
    .action(run(retry))
  withJobArgument(named('cancel'))
    .description('cancel one job: a waiting job never starts, and a running one is aborted and not retried')
    .option('--json', 'print one JSON object')
    .addHelpText('after', '\nExits with 1 if the job is unknown, or had already succeeded or failed.')
    .addHelpText(
      'after',
      examples('vltava queue cancel senders welcome-7 --key ada', 'vltava queue cancel senders emails/0@41'),
    )
    .action(run(cancel))
  named('purge')
    .description('cancel all waiting jobs, even while workers run; running and delayed jobs stay')
    .option(...TOPIC_OPTION)
    .option('--include-backoff', 'also cancel the jobs in backoff')
    .option('--yes', 'confirm that the jobs will not run; required')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava queue purge senders --yes'))
    .action(run(purge))
  withJobArgument(named('result'))
    .description('wait for the result of one job, and print it')
    .requiredOption('--results <topic>', 'the topic in which the workers store results')
    .option('--timeout <time>', 'how long to wait', '30s')
    .option('--json', 'print one JSON object')
    .addHelpText('after', '\nExits with 1 if the job has failed, or has no result.')
    .addHelpText('after', examples('vltava queue result writers reports/0@41 --results report-results'))
    .action(run(result))
}

/** Adds the argument that names one job, either by the id with which it was sent, or by its offset. */
function withJobArgument(command: Command): Command {
  return command
    .argument('<job>', `the id of the job, or ${JOB_HELP}; always an id with --topic or --key`)
    .option('-t, --topic <topic>', 'the topic of the id (default: the only topic of the queue)')
    .option('-k, --key <key>', 'the key that the id was sent with (default: none)')
}

/** Interprets the `<job>` argument. An id needs a topic; without --topic, that is the queue's only topic. */
async function resolveJob(
  { admin }: Client,
  queue: string,
  name: string,
  { topic, key }: JobFlags,
): Promise<JobTarget> {
  if (topic !== undefined) return { topic, id: name, key }
  const address = key === undefined ? parseJobName(name) : null
  if (address !== null) return address
  const description = await admin.queues.describe(queue, { countDelayedAndDead: false })
  const topics = jobTopics(description)
  if (topics.length === 1 && !description.hidesTopics) return { topic: topics[0]!, id: name, key }
  const reason = description.hidesTopics
    ? 'ACLs hide topics of the queue'
    : `the queue reads ${topics.join(', ') || 'no topic'}`
  throw new UsageError(`give the topic of the id with --topic, because ${reason}`)
}

async function list(queue: string, options: JobsOptions, terminal: Terminal): Promise<void> {
  const query = {
    state: parseChoice(options.state, LISTED_JOB_STATES, '--state'),
    limit: parseInteger(options.limit, { option: '--limit', min: 1, max: JOB_LIST_MAX }),
    from: options.from === undefined ? null : parseJob(options.from),
    ...parseScope(options),
  }
  const { jobs, next, warnings } = await withClient(options, terminal, ({ admin }) =>
    admin.queues.jobs(queue, query),
  )
  const isJson = options.json === true
  await write(
    terminal.stdout,
    isJson
      ? jsonLine({ queue, jobs: jobs.map(jobToJson), next, warnings })
      : table(JOB_HEADER, jobs.map(jobRow), painter(terminal)),
  )
  if (jobs.length === 0 && !isJson) printToStderr(terminal, `Found no job in the state ${query.state}.`)
  for (const note of [...warnings, ...hiddenContentNote(jobs)]) printToStderr(terminal, note)
  if (next !== null) printToStderr(terminal, `There are more jobs. Continue with --from ${jobName(next)}`)
}

async function status(queue: string, name: string, options: JobFlags, terminal: Terminal): Promise<number> {
  const { target, found } = await withClient(options, terminal, async (client) => {
    const resolved = await resolveJob(client, queue, name, options)
    return { target: resolved, found: await lookUpJob(client, queue, resolved) }
  })
  const { job, explanation, warning } = found
  const isMissing = job === null && found.state === 'unknown'
  if (options.json === true) {
    const fields = job === null ? { topic: target.topic, state: found.state } : jobToJson(job)
    terminal.stdout.write(jsonLine({ ...fields, status: found.status }))
  } else terminal.stdout.write(foundText(targetName(target), found, painter(terminal)))
  if (options.json !== true || isMissing)
    for (const note of [explanation, ...hiddenContentNote(job ? [job] : [])]) printToStderr(terminal, note)
  if (warning !== null) printToStderr(terminal, warning)
  return isMissing ? EXIT.failed : EXIT.done
}

function foundText(name: string, { state, job, status: details }: JobReport, paint: Paint): string {
  const { attempt = null, dueMs = null, id = null, lastError = null } = details ?? {}
  if (job === null) return table(JOB_HEADER, [[name, state, attempt, dueIn(dueMs), null, null, null]], paint)
  const line = (label: string, text: string | null): string =>
    text === null ? '' : `${label}: ${printableLine(text)}\n`
  const row = jobRow({ ...job, state, attempt: job.attempt ?? attempt, dueMs: job.dueMs ?? dueMs })
  // A job has an outcome, such as "succeeded", and its offset has a state, such as "finished". Scripts grep for either word, so both are
  // shown. The extra column comes last, so that the others do not move.
  const hasTwoStates = job.state !== state && FINAL_OFFSET_STATES.includes(job.state)
  return (
    (hasTwoStates
      ? table(`${JOB_HEADER} OFFSET-STATE`, [[...row, job.state]], paint)
      : table(JOB_HEADER, [row], paint)) +
    line('Id', id) +
    line('Last error', lastError)
  )
}

function cancel(queue: string, name: string, options: JobFlags, terminal: Terminal): Promise<number> {
  return withClient(options, terminal, async (client) => {
    const target = await resolveJob(client, queue, name, options)
    // Look the job up first, which refuses a misspelled queue. In a topic without any queue, the cancellation itself would create that
    // queue.
    const found = await lookUpJob(client, queue, target)
    const after = await jobHandle(client, queue, found.status?.receipt ?? target).cancel()
    const cancelled = after.state === 'cancelled'
    if (options.json === true)
      terminal.stdout.write(jsonLine({ queue, topic: target.topic, cancelled, status: after }))
    if (options.json !== true || !cancelled) printToStderr(terminal, describeCancellation(target, after))
    return cancelled ? EXIT.done : EXIT.failed
  })
}

async function purge(queue: string, options: PurgeOptions, terminal: Terminal): Promise<void> {
  const scope = { ...parseScope(options), includeBackoff: options.includeBackoff === true }
  const subject = `${options.topic === undefined ? '' : `${options.topic} in `}queue ${JSON.stringify(queue)}`
  requireYes(
    options,
    terminal,
    `purging ${subject} cancels all its waiting jobs${scope.includeBackoff ? ', and those in backoff' : ''}`,
  )
  const { purged, warnings } = await withClient(options, terminal, ({ admin }) =>
    admin.queues.purge(queue, scope),
  )
  if (options.json === true) terminal.stdout.write(jsonLine({ queue, purged, warnings }))
  else printToStderr(terminal, `Cancelled ${plural(purged, 'job')}.`)
  for (const warning of warnings) printToStderr(terminal, warning)
}

async function retry(
  queue: string,
  name: string | undefined,
  options: ScopeOptions,
  terminal: Terminal,
): Promise<number> {
  if (name !== undefined && options.topic !== undefined)
    throw new UsageError('give a job or --topic, not both')
  const scope = { job: name === undefined ? null : parseJob(name), ...parseScope(options) }
  const { retried, warnings } = await withClient(options, terminal, ({ admin }) =>
    admin.queues.retry(queue, scope),
  )
  const isMissed = name !== undefined && retried === 0
  if (options.json === true) terminal.stdout.write(jsonLine({ queue, retried, warnings }))
  else if (isMissed)
    printToStderr(terminal, `${name} is not in backoff. "vltava queue status" shows its state.`)
  else printToStderr(terminal, `Ended the backoff of ${plural(retried, 'job')}.`)
  for (const warning of warnings) printToStderr(terminal, warning)
  return isMissed ? EXIT.failed : EXIT.done
}

function parseJob(name: string): JobAddress {
  const address = parseJobName(name)
  if (address !== null) return address
  throw new UsageError(
    `name the job as ${JOB_HELP}, got ${JSON.stringify(name)}; "vltava queue status" finds it by its id`,
  )
}

function parseScope({ topic }: ScopeOptions): Pick<ListJobsOptions, 'topic' | 'partition'> {
  return topic?.includes('/') ? parsePartitionName(topic) : { topic }
}

function hiddenContentNote(jobs: readonly QueueJob[]): readonly string[] {
  const isHidden = jobs.some(({ preview, timestampMs }) => preview === null && timestampMs !== null)
  return isHidden ? ['To see keys and values, you need read on the topic.'] : []
}

function dueIn(dueMs: number | null): string | null {
  return dueMs === null ? null : duration(Math.max(0, dueMs - wallMs()))
}

function jobRow(job: Omit<QueueJob, 'state'> & Pick<JobReport, 'state'>): (string | number | null)[] {
  const { preview, dueMs } = job
  return [
    jobName(job),
    job.state,
    job.attempt,
    dueIn(dueMs),
    job.memberId === null ? null : `${job.clientId ?? 'unknown'} (${job.memberId.slice(-6)})`,
    preview && cell(preview.key, preview.keyBytes),
    preview && valueCell(preview.value, preview.valueBytes),
  ]
}

function valueCell(bytes: Uint8Array | null, wholeBytes: number): string | null {
  const json = bytes && likelyMsgpack(bytes, wholeBytes)
  return json === null ? cell(bytes, wholeBytes) : shorten(json, bytes!.length < wholeBytes)
}

function cell(bytes: Uint8Array | null, wholeBytes: number): string | null {
  if (bytes === null) return null
  // A preview may end inside a character, which would make text look binary.
  const end = bytes.length < wholeBytes ? bytes.findLastIndex((byte) => (byte & 0xc0) !== 0x80) : bytes.length
  const { text, encoding } = encodeBytes(bytes.subarray(0, end))
  return shorten(encoding === 'base64' ? `base64:${text}` : (text ?? ''), end < wholeBytes)
}

function shorten(text: string, isPartial: boolean): string {
  const characters = Array.from(text)
  const isCut = characters.length > CELL_MAX_CHARACTERS || isPartial
  return characters.slice(0, CELL_MAX_CHARACTERS).join('') + (isCut ? '...' : '')
}

function jobToJson(job: QueueJob): object {
  if (job.preview === null) return job
  const [key, value] = [encodeBytes(job.preview.key), encodeBytes(job.preview.value)]
  const preview = {
    ...job.preview,
    key: key.text,
    value: value.text,
    ...(key.encoding === 'base64' && { keyEncoding: key.encoding }),
    ...(value.encoding === 'base64' && { valueEncoding: value.encoding }),
  }
  return { ...job, preview }
}

async function result(queue: string, name: string, flags: ResultFlags, terminal: Terminal): Promise<void> {
  const timeout = parseDuration(flags.timeout, { option: '--timeout', minMs: 100, maxMs: 86_400_000 })
  const { job, value } = await withClient(flags, terminal, async (client) => {
    const target = await resolveJob(client, queue, name, flags)
    const results = client.topic(flags.results, { value: bytes(), tombstones: true })
    // A job without an id uses `topic.result`, which unlike a job handle does not begin by asking for the job's status.
    const pending =
      'id' in target
        ? jobHandle(client, queue, target).result({ results, timeout })
        : client.topic(target.topic, { value: bytes() }).result(target, { queue, results, timeout })
    return { job: target, value: await pending }
  })
  const { stdout } = terminal
  if (flags.json === true) {
    const { text, encoding } = encodeBytes(value)
    await write(
      stdout,
      jsonLine({ queue, ...job, value: text, ...(encoding === 'base64' && { valueEncoding: encoding }) }),
    )
  } else if (value === null) printToStderr(terminal, 'The job succeeded, and returned nothing.')
  else
    await write(
      stdout,
      Buffer.concat([isOutputTty(terminal) ? readableValue(value) : value, Buffer.from('\n')]),
    )
}

function readableValue(value: Uint8Array): Uint8Array {
  const json = likelyMsgpack(value)
  return printableBytes(json === null ? value : Buffer.from(json))
}
