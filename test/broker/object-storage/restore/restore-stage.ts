// A cluster with a backup, and a way to hold a restore halfway.
import { expect } from 'vitest'
import { OLD, Site } from './site.ts'

export const COMPACTED = { 'cleanup.policy': 'compact' }
export const error = (code: string, message: string | RegExp) => ({
  code,
  message: expect.stringMatching(message),
})

/** A cluster with a backup of the topics `plain` and `table`. */
export async function backedUp(nodes = 1) {
  const old = await Site.start({ url: OLD, nodes })
  await old.fill('plain')
  await old.fill('table', COMPACTED)
  return { old, backupId: await old.backUp(), plain: await old.read('plain'), table: await old.read('table') }
}

/** Lets a restore copy only the first data object of each partition. */
export function blockCopies(site: Site, url: string): void {
  site.bucket(url).intercept = ({ operation, key }) =>
    operation === 'put' && /-b-.*\.log$/.test(key) && !/\/0{20}-/.test(key) ? { outcome: 'down' } : undefined
}
