import { expect } from 'vitest'
import { text } from '../../../src/client/node.ts'
import type { Claims } from '../samples/claims.ts'
import { prints } from '../samples/fixtures.ts'

export const CLAIMS: Claims = {
  'docs/guides/erasure.md': { "Erase a user's data": prints('null', 'false') },
  'docs/reference/erasure.md': {
    'Erase jobs with their results': async ({ run, client, cluster }) => {
      const jobs = client.topic('reports', { value: text() })
      const results = client.topic('report-results', { value: text() })
      await jobs.create({ queue: true, keyIndex: true })
      await results.create({ keyIndex: true })
      jobs.work('writers', ({ value }) => value, { results, resultsByKey: true })
      await jobs.send('now', { key: 'ada' })
      await jobs.send('later', { key: 'ada', id: 'b', delay: '1m' })
      await jobs.send('kept', { key: 'bob' })
      await cluster.advanceTime('2m')
      const keys = new Set<string>()
      for await (const { key } of results.records({ follow: false })) keys.add(String(key))
      expect(keys.size).toBe(5)

      await (await run()).call('eraseJobs', jobs, results, 'ada')

      const left = await Promise.all([...keys].map((key) => results.get(key)))
      expect(left.flatMap((found) => found?.value ?? [])).toEqual(['kept', 'kept'])
      expect(await jobs.get('ada')).toBeNull()
    },
  },
}
