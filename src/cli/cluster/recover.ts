// `vltava cluster recover` does a forced recovery: it prepares the data directory of one stopped controller or standby, so that a cluster
// that has lost its controller majority can start again from it. The command prints what would be kept and lost, and changes nothing
// without --yes. It asks the nodes that still run for their state, which may raise objections that only --force overrides. A standby is a
// node, usually in another region, that copies the whole cluster and never leads or votes.
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { printable } from '../../base/display.ts'
import { silentLog } from '../../base/log.ts'
import { ClientLogin } from '../../client/cluster/client-login.ts'
import { resolveTls as resolveClientTls } from '../../client/common/client-options.ts'
import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'
import { expandTilde } from '../../server/config.ts'
import { createNodeEnvironment, type Environment } from '../../server/node-environment.ts'
import { objectionError } from '../../server/recovery/objections.ts'
import type { Asker, FindRunningNodes } from '../../server/recovery/other-nodes.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import {
  type AuthOptions,
  addAuthOptions,
  addTlsOptions,
  resolveAuth,
  resolveTls,
  type TlsOptions,
} from '../terminal/security-options.ts'
import { EXIT, printJson, type Terminal, UsageError, write } from '../terminal/terminal.ts'
import { parseId } from '../terminal/text-options.ts'
import { joinPlanText, recoveredText, recoveryPlanText } from './recover-text.ts'

interface RecoverCommandOptions extends AuthOptions, TlsOptions {
  readonly dataDir: string
  readonly keepBrokers?: string
  readonly join?: string
  readonly latest?: boolean
  readonly force?: boolean
  readonly yes?: boolean
  readonly json?: boolean
}

/**
 * The recovery itself, or with `--join` the preparation of another old node for the recovered cluster. Unless `apply` is true, `run` only
 * plans.
 */
interface Procedure<Report> {
  readonly run: (apply: boolean) => Promise<Report>
  readonly planText: (report: Report) => string
  /** Throws if the plan must not be applied. */
  readonly checkPlan?: (report: Report) => void
  readonly doneText: (report: Report) => string
}

export function addRecoverCommand(cluster: Command, run: RunAction): void {
  const command = cluster
    .command('recover')
    .description(
      'last resort after the loss of most controllers: make a stopped survivor or standby the only voter',
    )
    .requiredOption('--data-dir <directory>', 'the log.dir of the stopped node')
    .option('--keep-brokers <ids>', 'other brokers that still have their disks and will join, such as 4,5')
    .addOption(
      new Option(
        '--join <recovery-id>',
        'instead, let this old node join a cluster that was recovered on another one',
      ).conflicts(['keepBrokers', 'latest', 'force']),
    )
    .option(
      '--latest',
      'on a standby: keep the records beyond its consistent point, although transactions may be incomplete',
    )
    .option(
      '--force',
      "recover although the cluster was already recovered on another node, or although the nodes of a standby's cluster respond",
    )
    .option('--yes', 'do it; without this, only print what would be kept and lost')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      '\nWhatever only the lost nodes had is given up, and a recovery cannot be undone. If they can be started, start\n' +
        'them instead. Run the command as the user of the node, on one survivor only.',
    )
    .addHelpText(
      'after',
      examples(
        'vltava cluster recover --data-dir /srv/vltava',
        'vltava cluster recover --data-dir /srv/vltava --yes',
      ),
    )
    .action(run(recover))
  addAuthOptions(addTlsOptions(command.optionsGroup('To compare the copies of the nodes that still run:')))
}

async function recover(options: RecoverCommandOptions, terminal: Terminal): Promise<number> {
  if (options.dataDir.trim() === '') throw new UsageError('--data-dir: give the log.dir of the stopped node')
  const path = resolve(expandTilde(options.dataDir, '--data-dir'))
  const environment = createNodeEnvironment(silentLog)
  const { join: recoveryId } = options
  // The controller and the storage load only now, because the other cluster commands need neither.
  if (recoveryId !== undefined) {
    const { joinRecoveredCluster } = await import('../../server/recovery/join-recovered-cluster.ts')
    return await planAndApply(path, options, terminal, {
      run: (apply) => joinRecoveredCluster(environment, { path, recoveryId, apply }),
      planText: joinPlanText,
      doneText: ({ nodeId }) =>
        `Start node ${nodeId} with its usual settings. Its --peers must list a voter of the recovered cluster.`,
    })
  }
  const keptBrokers = options.keepBrokers?.split(',').map((id) => parseId(id.trim(), '--keep-brokers')) ?? []
  const { recoverDirectory } = await import('../../server/recovery/recover-directory.ts')
  const { findRunningNodes } = await import('../../server/recovery/other-nodes.ts')
  const { latest, force } = options
  const asker = await resolveAsker(environment, options, terminal)
  // The plan and the recovery itself share one query of the running nodes.
  let running: ReturnType<FindRunningNodes> | undefined
  const findOnce: FindRunningNodes = (...cluster) => (running ??= findRunningNodes(asker, ...cluster))
  return await planAndApply(path, options, terminal, {
    run: (apply) =>
      recoverDirectory(environment, {
        path,
        keptBrokers,
        latest,
        apply,
        force,
        findRunningNodes: findOnce,
      }),
    planText: recoveryPlanText,
    checkPlan: ({ objections: [objection], isForced }) => {
      if (objection !== undefined && !isForced) throw objectionError(objection)
    },
    doneText: recoveredText,
  })
}

/** The dry run always comes first, so a refusal leaves the disk as it was, and the losses are printed before they happen. */
async function planAndApply<Report extends object>(
  path: string,
  { yes = false, json = false }: RecoverCommandOptions,
  terminal: Terminal,
  { run, planText, checkPlan, doneText }: Procedure<Report>,
): Promise<number> {
  const print = (text: string): Promise<void> => write(terminal.stdout, printable(`${text}\n`))
  const plan = await run(false).catch(explainFileError)
  if (yes) requireOwner(path)
  if (!json) await print(`${planText(plan)}\n`)
  if (terminal.interrupted.aborted) return EXIT.interrupted
  if (yes) checkPlan?.(plan)
  const report = yes ? await run(true).catch(explainFileError) : plan
  if (json) printJson(terminal, { ...report, applied: yes })
  else
    await print(yes ? doneText(report) : 'Nothing was changed. To go ahead, repeat the command with --yes.')
  return EXIT.done
}

/** Files that root creates would be read-only for the node. */
function requireOwner(path: string): void {
  const { uid } = statSync(resolve(path, 'meta.json'))
  if (process.getuid?.() !== 0 || uid === 0) return
  throw new UsageError(
    `${path} belongs to the user with uid ${uid}, who could not write the files that root creates; run the command as that user`,
  )
}

function explainFileError(error: unknown): never {
  const code = fileErrorCodeOf(error) ?? ''
  if (!['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'ENOSPC', 'EDQUOT'].includes(code)) throw error
  throw new UsageError(
    `${(error as Error).message}; give the data directory, with free space and write access, and run the command as the user of the node`,
  )
}

const LOGIN_TIMEOUT_MS = 3_000
/**
 * Passed to `resolveTls` in place of a bootstrap address. It matches no local cluster, because the CA of a local cluster in the current
 * directory must not be trusted for the addresses of another cluster.
 */
const NO_LOCAL_ADDRESS = 'unknown'

/** What the connections to the nodes that still run need. Their addresses come from the stopped node's metadata. */
async function resolveAsker(
  environment: Environment,
  options: AuthOptions & TlsOptions,
  terminal: Terminal,
): Promise<Asker> {
  const { isRequired, credentials } = resolveClientTls(await resolveTls(options, terminal, NO_LOCAL_ADDRESS))
  const auth = await resolveAuth(options, terminal)
  const login = auth && new ClientLogin(auth, environment, LOGIN_TIMEOUT_MS)
  return { ...environment, tls: isRequired === true ? credentials : undefined, prepareLogIn: login?.prepare }
}
