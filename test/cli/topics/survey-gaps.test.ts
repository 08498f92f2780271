import { describe, expect, it } from 'vitest'
import { groupLagTable } from '../../../src/cli/group.ts'
import { surveyWithGaps } from '../../../src/cli/terminal/listings.ts'
import { topicTable } from '../../../src/cli/topics/topic-describe.ts'
import type { BrokerResult, GroupLagSummary } from '../../../src/client/admin/cluster-summary-admin.ts'
import type { TopicListing } from '../../../src/client/admin/describe-topic.ts'
import { VltavaError } from '../../../src/model/errors.ts'

const terminal = { interrupted: new AbortController().signal }

const survey = <Response>(
  ...results: readonly (Response | VltavaError)[]
): Promise<BrokerResult<Response>[]> =>
  Promise.resolve(
    results.map((result, i) => {
      const part =
        result instanceof VltavaError ? { answer: null, error: result } : { answer: result, error: null }
      return { brokerId: i + 1, ...part } as BrokerResult<Response>
    }),
  )

const topic = (name: string, ...replicas: readonly (readonly number[])[]): TopicListing =>
  ({
    name,
    partitions: replicas.map((ids) => ({ replicas: [...ids, 9], observers: [9] })),
  }) as unknown as TopicListing

describe('lists without a response of every broker', () => {
  it('topics -> sums what is known, marks the rest, and says why', async () => {
    const logs = (...names: string[]) => ({
      logs: names.map((name) => ({ topic: name, partitions: 1, bytes: 1024 })),
    })
    const down = [new VltavaError('BROKER_FENCED'), new VltavaError('UNSUPPORTED_VERSION')]
    const sizes = await surveyWithGaps(survey(logs('a', 'b'), logs('a'), ...down), terminal)
    expect(topicTable([topic('a', [1], [2]), topic('b', [1, 2], [2, 3, 4]), topic('c', [3])], sizes)).toEqual(
      {
        text: [
          'NAME  PARTITIONS  REPLICAS  SIZE',
          'a     2           1         2.0 KiB',
          'b     2           2-3       at least 1.0 KiB',
          'c     1           1         -\n',
        ].join('\n'),
        note: 'The sizes could not be measured in full: broker 3 is down; broker 4 runs an incompatible version.',
      },
    )
    expect(topicTable([topic('a', [1], [2])], sizes).note).toBeNull()
  })

  it('a tiered topic -> its size in the object store too', () => {
    const logs = [{ topic: 'a', partitions: 1, bytes: 1024, remoteBytes: 4096 }]
    const { text } = topicTable([topic('a', [1], [2])], { responses: [{ logs }, { logs }], gaps: [] })
    expect(text).toMatch(/SIZE +REMOTE-SIZE\na .* 2.0 KiB +8.0 KiB\n/)
  })

  it('groups -> an unknown lag is not 0', async () => {
    const listing = { kind: 'classic', state: 'stable', members: 1 } as const
    const group = (groupId: string, ...lags: (number | null)[]): GroupLagSummary['groups'][number] => ({
      ...listing,
      groupId,
      verdict: 'ok',
      topics: lags.map((lag) => ({ topic: 't', lag, lagMs: null, stalledBy: null })),
    })
    const response = { groups: [group('a', 1, 2), group('b', 1, null)], positions: 4, isTruncated: true }
    const lags = await surveyWithGaps(survey(response, new VltavaError('REQUEST_TIMED_OUT')), terminal)
    const { text, note } = groupLagTable(
      ['a', 'b', 'c'].map((name) => ({ ...listing, group: name })),
      lags,
    )
    expect(text).toMatch(/\na .* 3 +ok\nb .* - +ok\nc .* - +-\n$/)
    expect(note).toContain('broker 2 failed with REQUEST_TIMED_OUT; there are too many committed offsets')
  })

  it('the whole survey fails -> a gap, unless the command was interrupted', async () => {
    const failed = (): Promise<never> => Promise.reject(new VltavaError('REQUEST_TIMED_OUT'))
    expect((await surveyWithGaps(failed(), terminal)).gaps).toEqual([
      'the cluster failed with REQUEST_TIMED_OUT',
    ])
    await expect(surveyWithGaps(failed(), { interrupted: AbortSignal.abort() })).rejects.toThrow('aborted')
  })
})
