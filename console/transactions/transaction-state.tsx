import type { VNode } from 'preact'
import type { TransactionListing } from '../../src/client/browser.ts'
import { Badge, type Tone } from '../ui/page.tsx'

/** From this age on, a group that waits for the transaction counts as stalled. */
const OLD_AFTER_MS = 30_000

export function ageTone(ageMs: number | null): Tone {
  if (ageMs === null) return 'plain'
  return ageMs < OLD_AFTER_MS ? 'good' : 'warn'
}

export function TransactionState({ state, ageMs }: TransactionListing): VNode {
  return <Badge tone={ageTone(ageMs)}>{state}</Badge>
}
