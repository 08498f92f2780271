// Contacts the other nodes of a cluster before a forced recovery, in two steps. The hello, the first message of a connection, needs no
// credentials. Its response shows that the node runs, and how many recoveries it has been through. A second connection then logs in, and
// asks for the node's copy: where its metadata and its logs end.
import { VERSION } from '../../base/version.ts'
import type { RunningNode } from '../../core/metadata/recovery/compare-copies.ts'
import { describeCopy } from '../../formats/protocol/describe-copy.ts'
import { type LogIn, type OpenedConnection, openConnection } from '../../io/net/open-connection.ts'
import { Router } from '../../io/net/router.ts'
import { type TlsCredentials, tlsFailureCause } from '../../io/net/tls.ts'
import { toSecureUrl, withCredentials } from '../../io/net/tls-transport.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId } from '../../model/ids.ts'
import type { NodeAddress } from '../../model/recovery.ts'
import type { Environment } from '../node-environment.ts'

/** Enough for many round trips between regions. A lost region often drops packets, so every recovery may wait this long. */
const TIMEOUT_MS = 3_000

export interface Asker extends Pick<Environment, 'transport' | 'clock' | 'log'> {
  /** Prepares the login of one connection. Default: the connections are anonymous. */
  readonly prepareLogIn?: (() => Promise<LogIn>) | undefined
  /** If they are given, no login is sent without TLS, whatever address the node advertises. */
  readonly tls?: TlsCredentials | undefined
}

type Open = (logIn: LogIn | undefined) => Promise<OpenedConnection>

/**
 * Leaves out the nodes that cannot be reached, or belong to another cluster. A node's `copy` is a text if it could not be asked, and says
 * why.
 */
export async function findRunningNodes(
  { transport: plain, clock, log, prepareLogIn, tls }: Asker,
  clusterId: ClusterId,
  nodes: readonly NodeAddress[],
): Promise<RunningNode[]> {
  const transport = tls === undefined ? plain : withCredentials(plain, () => tls)
  // The operator may not have named the CA. A hello sends no secret, and its response can only make the command refuse.
  const unverified = { ...tls, skipsVerification: true } as const
  const helloTransport = withCredentials(plain, () => unverified)
  const options = { clock, log, router: new Router(log), software: `vltava/${VERSION}`, clusterId }
  const ask = async ({ nodeId, url }: NodeAddress): Promise<RunningNode | null> => {
    const openAt =
      (url: string, transport: Asker['transport']): Open =>
      (logIn) =>
        openConnection({ ...options, transport, url, logIn, asPeer: null, timeoutMs: TIMEOUT_MS })
    try {
      // A node that demands a login responds to a hello that announces one.
      const { connection, helloResponse } = await openAt(url, helloTransport)(() => Promise.resolve())
      connection.close('NORMAL')
      if (helloResponse.clusterId !== clusterId) return null
      const copy = await askForCopy(
        openAt(tls === undefined ? url : toSecureUrl(url), transport),
        prepareLogIn,
      )
      return { nodeId, recoveryCount: helloResponse.recoveryCount ?? null, copy }
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      if (error.code === 'UNSUPPORTED_VERSION') {
        const detail = `Node ${nodeId} at ${url} runs a release before 0.6.0, so it cannot be asked whether the cluster was recovered already. Stop it, and run this command again.`
        throw new VltavaError(error.code, detail, { cause: error })
      }
      // A server that demands a certificate is running all the same.
      const isTlsFailure = error.code === 'TLS_FAILED' || tlsFailureCause(error) !== null
      const isAbsent = !isTlsFailure && ['CONNECTION_FAILED', 'INCONSISTENT_CLUSTER_ID'].includes(error.code)
      return isAbsent ? null : { nodeId, recoveryCount: null, isUnasked: true, copy: failureText(error) }
    }
  }
  return (await Promise.all(nodes.map(ask))).filter((node) => node !== null)
}

async function askForCopy(open: Open, prepareLogIn: Asker['prepareLogIn']): Promise<RunningNode['copy']> {
  let opened: OpenedConnection | undefined
  try {
    opened = await open(await prepareLogIn?.())
    return (await opened.connection.request(describeCopy, {}, { timeoutMs: TIMEOUT_MS })).body
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    return failureText(error)
  } finally {
    opened?.connection.close('NORMAL')
  }
}

function failureText({ message }: VltavaError): string {
  return `it runs, but could not be asked (${message.replace(/\.$/, '')})`
}
