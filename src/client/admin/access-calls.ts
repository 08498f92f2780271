// Option checks and paging, shared mostly by the admin calls that manage access to the cluster: ACLs, users, quotas and tokens.
import { VltavaError } from '../../model/errors.ts'
import { customOption, type Option } from '../common/options.ts'

export const REQUIRED_TEXT_OPTION: Option<string> = {
  allowed: 'text',
  check: (value) => typeof value === 'string',
}

export function optionalTextOption(charactersMax: number): Option<string | null> {
  return customOption<string | null>({
    fallback: null,
    allowed: `text of at most ${charactersMax} characters`,
    check: (value) => value === null || (typeof value === 'string' && value.length <= charactersMax),
  })
}

export function throwIfInvalidArgument(problem: string | null, call: string): void {
  if (problem !== null) throw new VltavaError('INVALID_ARGUMENT', `${call}: ${problem}`)
}

export async function fetchAllPages<Entry>(
  fetchPage: (
    after: string | null,
  ) => Promise<{ readonly entries: readonly Entry[]; readonly next: string | null }>,
): Promise<readonly Entry[]> {
  let page = await fetchPage(null)
  const all = [...page.entries]
  while (page.next !== null) {
    page = await fetchPage(page.next)
    all.push(...page.entries)
  }
  return all
}
