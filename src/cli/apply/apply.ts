// `vltava apply` makes a cluster match a YAML or JSON file that lists topics, group configs, ACLs, quotas and broker settings. It reads the
// file, fetches the cluster's state, plans the changes, shows them as a diff, and makes them. Whatever the file lacks is kept, unless the
// user asks to prune it.
import { createReadStream } from 'node:fs'
import { addAbortSignal } from 'node:stream'
import type { Command } from 'commander'
import { formatByteSize, formatCount, plural } from '../../base/display.ts'
import type { Admin } from '../../client/admin/admin.ts'
import { isTiered } from '../../core/metadata/settings/topic-configs.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { APPLY_FILE_MAX_BYTES } from '../../model/limits.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { askForYes } from '../terminal/confirm.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine } from '../terminal/output.ts'
import { ProgressLine } from '../terminal/progress.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { expandHome } from '../terminal/secret-file.ts'
import { EXIT, printToStderr, type Terminal, UsageError, write } from '../terminal/terminal.ts'
import { parseChoice, splitCommas } from '../terminal/text-options.ts'
import { fetchHasObjectStore, fetchState } from './actual-state.ts'
import {
  type DesiredState,
  ONLY_OPTION,
  type Problem,
  parseOnly,
  plainConfigs,
  SECTIONS,
  type Section,
} from './apply-file.ts'
import { type Change, diffText, type Plan, type PlanOptions, PRUNE_KINDS } from './changes.ts'
import { planChanges, SECTION_BY_PRUNE_KIND } from './plan.ts'
import { readApplyFile } from './read-file.ts'
import { runChanges } from './run-changes.ts'

/** Distinct from the codes of a failure and of an invalid file, so that CI can tell drift from a check that did not run. */
const EXIT_DRIFT = 3
const PROBLEMS_SHOWN = 30

interface ApplyOptions extends CommonOptions {
  readonly file: string
  readonly dryRun?: boolean
  readonly check?: boolean
  readonly only?: readonly string[]
  readonly prune?: readonly string[]
  readonly pruneTopic?: readonly string[]
  readonly allowMassDelete?: boolean
  readonly allowFewerReplicas?: boolean
  readonly allowReordering?: boolean
  readonly yes?: boolean
}

interface Run {
  readonly options: ApplyOptions
  readonly terminal: Terminal
  /** The name of the file in messages. */
  readonly fileName: string
}

export function addApplyCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .requiredOption('-f, --file <path>', 'the YAML or JSON file, or - for standard input')
    .option('--dry-run', 'show the changes without making them')
    .option('--check', `like --dry-run, but exit with ${EXIT_DRIFT} if there are changes`)
    .option(...ONLY_OPTION)
    .option(
      '--prune <kinds>',
      `delete what the file lacks, for these kinds, comma-separated: ${PRUNE_KINDS.join(', ')}`,
      collectRepeatedOption,
    )
    .option(
      '--prune-topic <name>',
      "delete this topic, even if it is a worker's dead-letter or retry topic; may be repeated",
      collectRepeatedOption,
    )
    .option(
      '--allow-mass-delete',
      'let --prune delete more than half of the topics, group configs, ACLs or quotas',
    )
    .option('--allow-fewer-replicas', 'let the file lower the replication factor of topics')
    .option(
      '--allow-reordering',
      'add partitions even if a queue that orders by key has unfinished keyed jobs',
    )
    .option('--yes', 'confirm changes that delete records permanently; required without a terminal')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        'vltava apply -f topics.yaml --dry-run',
        'vltava apply -f topics.yaml',
        'vltava apply -f topics.yaml --prune configs,acls --check',
      ),
    )
    .action(run(apply))
}

async function apply(options: ApplyOptions, terminal: Terminal): Promise<number> {
  const path = options.file
  const sections = parseOnly(options.only)
  const planOptions = parsePlanOptions(options, sections)
  const run = { options, terminal, fileName: path === '-' ? 'standard input' : path }
  const read = readApplyFile(await readInput(path, run), {
    prunesTopics: planOptions.prune.includes('topics'),
  })
  if ('problems' in read) return refuse(read.problems, run)
  const skipped = SECTIONS.filter((section) => !sections.includes(section))
  const desired: DesiredState = {
    ...read.desired,
    ...Object.fromEntries(skipped.map((section) => [section, null])),
  }
  return await withClient(options, terminal, async ({ admin }) => {
    const needsStore = desired.topics?.some(({ configs }) => isTiered(plainConfigs(configs)))
    const hasObjectStore = needsStore ? await fetchHasObjectStore(admin) : undefined
    const makePlan = async (): Promise<Plan> => {
      const actual = await fetchState(
        admin,
        desired.topics?.map(({ name }) => name) ?? [],
        desired.groups?.map(({ name }) => name),
      )
      const plan = planChanges(desired, { ...actual, hasObjectStore }, planOptions)
      return {
        ...plan,
        extras: plan.extras.filter(({ kind }) => sections.includes(SECTION_BY_PRUNE_KIND[kind])),
      }
    }
    const plan = await makePlan()
    return plan.problems.length > 0 ? refuse(plan.problems, run) : await carryOut(plan, admin, makePlan, run)
  })
}

function parsePlanOptions(options: ApplyOptions, sections: readonly Section[]): PlanOptions {
  const prune = [
    ...new Set(splitCommas(options.prune).map((kind) => parseChoice(kind, PRUNE_KINDS, '--prune'))),
  ]
  const pruneTopics = splitCommas(options.pruneTopic).map(checkTopicName)
  const needed = [
    ...prune.map((kind) => SECTION_BY_PRUNE_KIND[kind]),
    ...pruneTopics.map((): Section => 'topics'),
  ]
  const skipped = needed.find((section) => !sections.includes(section))
  if (skipped !== undefined)
    throw new UsageError(`--only skips ${skipped}, so nothing can be pruned there; add it to --only`)
  return {
    prune,
    pruneTopics,
    allowMassDelete: options.allowMassDelete === true,
    allowFewerReplicas: options.allowFewerReplicas === true,
  }
}

async function readInput(path: string, { terminal, fileName }: Run): Promise<Uint8Array> {
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    const input = path === '-' ? terminal.stdin : createReadStream(expandHome(path))
    for await (const chunk of addAbortSignal(terminal.interrupted, input)) {
      chunks.push(Buffer.from(chunk as Buffer))
      bytes += chunks.at(-1)!.length
      if (bytes > APPLY_FILE_MAX_BYTES) break
    }
  } catch (error) {
    throw new UsageError(
      `${fileName} cannot be read (${(error as Error).message.split(',', 1)[0]}); give the path of a file, or - for standard input`,
    )
  }
  if (bytes <= APPLY_FILE_MAX_BYTES) return Buffer.concat(chunks)
  throw new UsageError(
    `${fileName} is larger than the limit of ${formatByteSize(APPLY_FILE_MAX_BYTES)}; check that it is the right file, or split it`,
  )
}

function refuse(found: readonly Problem[], { options, terminal, fileName }: Run): number {
  // A mistake in a value with an anchor is found once for each alias.
  const distinct = new Map(found.map((problem) => [`${problem.line} ${problem.message}`, problem]))
  const problems = [...distinct.values()].sort((a, b) => (a.line ?? 0) - (b.line ?? 0))
  if (options.json === true) terminal.stdout.write(jsonLine({ status: 'refused', file: fileName, problems }))
  // Editors and CI systems turn `file:line: message` into links.
  for (const { line, message } of problems.slice(0, PROBLEMS_SHOWN))
    printToStderr(terminal, `${fileName}${line === null ? '' : `:${line}`}: ${message}`)
  const shown = problems.length > PROBLEMS_SHOWN ? `, of which the first ${PROBLEMS_SHOWN} are shown` : ''
  printToStderr(terminal, `vltava: ${plural(problems.length, 'problem')}${shown}. Nothing was changed.`)
  return EXIT.usage
}

/** Shows the diff and, unless this is a dry run or a check, makes the changes. Resolves to the exit code. */
async function carryOut(plan: Plan, admin: Admin, makePlan: () => Promise<Plan>, run: Run): Promise<number> {
  const { options, terminal } = run
  const { changes, extras, warnings } = plan
  const finish = (status: 'unchanged' | 'planned' | 'applied' | 'failed', summary: string): void => {
    if (options.json === true) terminal.stdout.write(jsonLine({ status, changes, extras, warnings }))
    if (options.json !== true || status === 'failed') printToStderr(terminal, summary)
  }
  if (options.json !== true) {
    await write(terminal.stdout, diffText(plan))
    for (const warning of warnings) printToStderr(terminal, `Warning: ${warning}`)
  }
  if (changes.length === 0) {
    finish('unchanged', 'Nothing to change.')
    return EXIT.done
  }
  if (options.dryRun === true || options.check === true) {
    finish('planned', `${plural(changes.length, 'change')} to make. Nothing was changed.`)
    return options.check === true ? EXIT_DRIFT : EXIT.done
  }
  await confirmDeletions(changes, run)
  let doneCount = 0
  const doneText = (): string => `Made ${formatCount(doneCount)} of ${plural(changes.length, 'change')}.`
  const progress = new ProgressLine(terminal, doneText)
  try {
    const createdByOthers = await runChanges(
      admin,
      changes,
      (count) => {
        doneCount += count
      },
      { allowReordering: options.allowReordering },
    ).finally(() => progress.end())
    if (createdByOthers.size > 0) requireSameTopics(await makePlan(), createdByOthers)
  } catch (thrown) {
    if (!terminal.interrupted.aborted) printToStderr(terminal, `vltava: ${toVltavaError(thrown).message}`)
    finish('failed', `${doneText()} Run the command again to make the rest.`)
    return terminal.interrupted.aborted ? EXIT.interrupted : EXIT.failed
  }
  const goesOn = changes.some(({ action }) => action === 'alter-replication-factor')
    ? ' The controller changes the replicas in the background; "vltava partition reassign --list" shows its moves.'
    : ''
  finish('applied', `Made ${plural(changes.length, 'change')}.${goesOn}`)
  return EXIT.done
}

/**
 * Throws if a topic that somebody else created during the run differs from the file. That topic may have records already, so the user must
 * see a new diff before it is changed.
 */
function requireSameTopics({ changes, problems }: Plan, topics: ReadonlySet<string>): void {
  if (
    problems.length > 0 ||
    changes.some(
      (change) => 'topic' in change && change.action !== 'create-topic' && topics.has(change.topic),
    )
  )
    throw new VltavaError(
      'TOPIC_ALREADY_EXISTS',
      'Another client has created topics of the file meanwhile, and they differ from the file.',
    )
}

async function confirmDeletions(changes: readonly Change[], { options, terminal }: Run): Promise<void> {
  const losing = changes.flatMap((change) => {
    if (change.action === 'alter-broker-settings') return change.deletesRecordsOf ?? []
    return change.action === 'delete-topic' || (change.action === 'alter-configs' && change.deletesRecords)
      ? [change.topic]
      : []
  })
  const topics = [...new Set(losing)]
  if (topics.length === 0 || options.yes === true) return
  const loss = `can delete records of ${topics.length === 1 ? `topic ${topics[0]}` : plural(topics.length, 'topic')} permanently`
  // With --json no diff was shown, and with -f - the input is used up.
  if (!terminal.isInputTty || !terminal.isErrorTty || options.json === true || options.file === '-')
    throw new UsageError(`applying the file ${loss}; add --yes if you mean it. Nothing was changed.`)
  await askForYes(terminal, `Applying the file ${loss}`)
}
