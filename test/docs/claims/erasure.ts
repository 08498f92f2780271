import type { Claims } from '../samples/claims.ts'
import { prints } from '../samples/fixtures.ts'

export const CLAIMS: Claims = {
  'docs/guides/erasure.md': { "Erase a user's data": prints('null', 'false') },
}
