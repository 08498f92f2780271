import type { VNode } from 'preact'
import type { GroupVerdict } from '../../src/client/browser.ts'
import { Badge, type Tone } from '../ui/page.tsx'

/** Sort rank and colour of each group health status. A lower rank is more urgent. */
export const VERDICTS: Readonly<
  Record<GroupVerdict | 'unknown', { readonly rank: number; readonly tone: Tone }>
> = {
  stalled: { rank: 0, tone: 'bad' },
  'falling behind': { rank: 1, tone: 'bad' },
  'catching up': { rank: 2, tone: 'warn' },
  stopped: { rank: 3, tone: 'plain' },
  unknown: { rank: 4, tone: 'plain' },
  ok: { rank: 5, tone: 'good' },
}

export function Verdict({ verdict }: { readonly verdict: keyof typeof VERDICTS }): VNode {
  return <Badge tone={VERDICTS[verdict].tone}>{verdict}</Badge>
}
