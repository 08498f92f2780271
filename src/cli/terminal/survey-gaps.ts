// A survey asks every broker for its part of an answer, such as the sizes of its logs or the lags of its groups. Listings use surveys for
// extra columns. If a broker does not respond, the listing is still printed, with a note about the gap.
import type { BrokerResult } from '../../client/admin/cluster-summary-admin.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { Terminal } from './terminal.ts'

export interface Survey<Response> {
  readonly responses: readonly Response[]
  /** Why responses are missing, such as "broker 2 is down". */
  readonly gaps: readonly string[]
}

export async function surveyWithGaps<Response>(
  survey: Promise<readonly BrokerResult<Response>[]>,
  terminal: Pick<Terminal, 'interrupted'>,
): Promise<Survey<Response>> {
  try {
    const brokers = await survey
    return {
      responses: brokers.flatMap(({ answer }) => (answer === null ? [] : [answer])),
      gaps: brokers.flatMap(({ brokerId, error }) =>
        error === null ? [] : `broker ${brokerId} ${failureText(error.code)}`,
      ),
    }
  } catch (error) {
    return { responses: [], gaps: [`the cluster ${failureText(toVltavaError(error).code)}`] }
  } finally {
    terminal.interrupted.throwIfAborted()
  }
}

function failureText(code: string): string {
  if (code === 'BROKER_FENCED') return 'is down'
  return code === 'UNSUPPORTED_VERSION' ? 'runs an incompatible version' : `failed with ${code}`
}

/** The note below a table in which some values are unknown. */
export function gapsNote(subject: string, gaps: readonly string[]): string {
  return `${subject} could not be measured in full${gaps.length === 0 ? '' : `: ${gaps.join('; ')}`}.`
}
