// Shows the result of the health check as cards. It finds no problem of its own. No I/O.
import { printableLine, shellQuote, withOptions } from '../../src/base/display.ts'
import type { BrokerResult } from '../../src/client/admin/cluster-summary-admin.ts'
import type { ClusterHealth } from '../../src/client/browser.ts'
import type { ProblemSeverity } from '../../src/model/problems.ts'
import { type LinkViewer, type ProblemLink, problemLinks } from './problem-links.ts'

const TONES = {
  unavailable: 'bad',
  degraded: 'warn',
  unknown: 'plain',
  warning: 'warn',
  notice: 'plain',
} as const satisfies Record<ProblemSeverity, string>

const BROWSER_ADVICE =
  'A browser must also trust its certificate, and its allowed.origins must have the address of this page.'

export interface Alert {
  readonly tone: (typeof TONES)[ProblemSeverity]
  readonly title: string
  readonly advice: string
  /** null if no command would help. */
  readonly command: string | null
  /** The pages that say more. */
  readonly links: readonly ProblemLink[]
}

interface Viewer extends LinkViewer {
  /** Whether the viewer may read the metadata log, as `vltava explain` does. */
  readonly mayExplain: boolean
  /** Whether the page uses TLS, which brokers that advertise ws:// may require all the same. */
  readonly isTls: boolean
}

type Health = Pick<ClusterHealth, 'problems' | 'notices' | 'brokers'>

/** A broker that rejects the request as unauthorized has responded, so it counts as up. */
export function brokerStatus({ fenced, error }: BrokerResult<unknown>): 'up' | 'down' | 'no answer' {
  if (fenced) return 'down'
  return error === null || error.code.includes('AUTHORIZATION') ? 'up' : 'no answer'
}

/** Returns the cards, most urgent first. */
export function clusterAlerts(health: Health, viewer: Viewer): readonly Alert[] {
  const { mayExplain, isTls } = viewer
  const bootstrap = bootstrapOption(health, isTls)
  const brokerIds = health.brokers.map(({ id }) => id)
  return [...health.problems, ...health.notices].map(
    ({ code, severity, message, advice, command, ...about }) => ({
      tone: TONES[severity],
      title: printableLine(message),
      advice: printableLine(code === 'broker-unreachable' ? `${advice} ${BROWSER_ADVICE}` : advice),
      command:
        command === null || (!mayExplain && command.startsWith('vltava explain '))
          ? null
          : withOptions(command, bootstrap),
      links: problemLinks({ code, ...about }, viewer, brokerIds),
    }),
  )
}

/** Names a broker that responds. If none responds to this page, a terminal may still reach one of the live ones. */
function bootstrapOption({ brokers }: Health, isTls: boolean): string {
  const up = brokers.find(({ state }) => state === 'up')
  const urls = (up ? [up] : brokers.filter(({ state }) => state !== 'down')).map(({ url }) =>
    isTls ? url.replace(/^ws:/, 'wss:') : url,
  )
  return urls.length === 0 ? '' : ` --bootstrap ${shellQuote(urls.join())}`
}
