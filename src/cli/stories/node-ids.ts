// The nodes of every demo scenario. The controller is separate, so that a broker failure triggers no controller election.
import type { NodeId } from '../../model/ids.ts'

export const BROKERS: readonly NodeId[] = [1, 2, 3]
export const CONTROLLER: NodeId = 4
/** Only in a scenario with `hasStandby`. */
export const STANDBY: NodeId = 5
