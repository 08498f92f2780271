import { describe, expect, it } from 'vitest'
import { surveyProblems } from '../../../src/formats/protocol/surveys.ts'
import type { NodeFinding } from '../../../src/model/problems.ts'
import { reportProblems, withOwnNode } from '../../../src/server/problems/problem-report.ts'

const ANYTHING = { may: () => true, mayDescribe: () => true }
const NOTHING = { may: () => false, mayDescribe: () => false }
const FINDING: NodeFinding = { code: 'logs-damaged', message: 'secret', advice: 'secret', command: 'secret' }

describe('reportProblems', () => {
  it.each<Partial<NodeFinding>>([{ topics: ['secret'] }, { groups: ['secret'] }, { mayNameAnything: true }])(
    'ACLs hide %j -> the code and its severity, but no text',
    (names) => {
      const findings = [{ ...FINDING, subject: { queue: 'secret' }, ...names }]
      const hidden = reportProblems(findings, NOTHING)
      expect(hidden).toMatchObject([{ code: 'logs-damaged', severity: 'degraded' }])
      expect(JSON.stringify(hidden)).not.toContain('secret')
      expect(reportProblems(findings, ANYTHING)).toMatchObject([FINDING])
    },
  )

  it.each<[Partial<NodeFinding>, NodeFinding['subject']]>([
    [{}, { nodeId: 3 }],
    [
      { topics: ['a'], subject: { partition: 0 } },
      { topic: 'a', partition: 0, nodeId: 3 },
    ],
    [{ code: 'too-few-replicas', topics: ['a', 'b'] }, undefined],
    [{ code: 'dead-letters-stuck', topics: ['a', 'b'], subject: { queue: 'q' } }, { queue: 'q' }],
  ])('a finding with %j -> the client gets the subject %j', (fields, subject) => {
    const problems = reportProblems([withOwnNode({ ...FINDING, ...fields }, 3)], ANYTHING)
    const { response } = surveyProblems
    expect(response.decode(response.encode({ problems }), 'response').problems[0]!.subject).toEqual(subject)
  })

  it('many findings with long texts -> a response that a client accepts, with the worst first and the rest counted', () => {
    const long = 'x'.repeat(5_000)
    const warnings = Array.from(
      { length: 5_000 },
      (_, i): NodeFinding => ({
        ...FINDING,
        severity: 'warning',
        message: `${i} ${long}`,
        advice: long,
        command: long,
      }),
    )
    const problems = reportProblems([...warnings, FINDING, FINDING], ANYTHING)
    const { response } = surveyProblems
    expect(response.decode(response.encode({ problems }), 'response')).toEqual({ problems })
    expect(problems.map(({ severity, command }) => `${severity} ${command}`)).toEqual([
      'degraded secret',
      ...Array(6).fill('warning null'),
    ])
    expect(problems.at(-1)!.message).toContain('4995 more')
  })
})
