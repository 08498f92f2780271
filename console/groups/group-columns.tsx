import { printableLine } from '../../src/base/display.ts'
import type { GroupLag } from '../app/group-lags.ts'
import { href } from '../app/route.ts'
import { count, duration } from '../ui/format.ts'
import type { Column } from '../ui/table.tsx'
import { VERDICTS, Verdict } from './verdict.tsx'

/** The columns of every list of groups. */
export const GROUP_COLUMNS: readonly Column<GroupLag>[] = [
  {
    title: 'Group',
    sortBy: ({ group }) => group,
    cell: ({ group }) => (
      <a class="name" href={href(['groups', group])}>
        {printableLine(group)}
      </a>
    ),
  },
  {
    title: 'Verdict',
    sortBy: ({ verdict }) => VERDICTS[verdict].rank,
    cell: ({ verdict }) => <Verdict verdict={verdict} />,
  },
  { title: 'Lag', isNumber: true, sortBy: ({ lag }) => lag ?? -1, cell: ({ lag }) => count(lag) },
  {
    title: 'Lag in time',
    isNumber: true,
    sortBy: ({ lagMs }) => lagMs ?? -1,
    cell: ({ lagMs }) => duration(lagMs),
  },
  {
    title: 'Members',
    isNumber: true,
    sortBy: ({ members }) => members,
    cell: ({ members }) => count(members),
  },
]
