// Runs every program of the documents and the TSDoc comments, each against a new cluster. Select a page with `-t state.md`.
import { describe, expect, it } from 'vitest'
import { API_DIRECTORY, documentPaths, readDocument } from '../documents.ts'
import { type Claims, loadClaims, problemsOfClaims, programsOf } from '../samples/claims.ts'
import { samplesOfAllSources } from '../samples/sample.ts'
import { runCheck } from '../samples/sandbox.ts'

const claims = await loadClaims()

it('every sample: has a check, or an exception with its reason', () => {
  // The blocks of the API reference are signatures, or copies of the examples in the source.
  const written = documentPaths().filter((path) => !path.startsWith(`${API_DIRECTORY}/`))
  const paths = new Set([
    ...written,
    ...samplesOfAllSources().map(({ path }) => path),
    ...Object.keys(claims),
  ])
  expect([...paths].flatMap((path) => problemsOfClaims(path, readDocument(path), claims[path]))).toEqual([])
})

for (const [path, ofPage] of Object.entries(claims)) {
  for (const [name, claim] of Object.entries(ofPage)) {
    if ('exception' in claim) continue
    it(`${path}: ${name}`, async () => {
      if ('runBy' in claim) return expect(readDocument(claim.runBy)).toContain(path)
      await runCheck(programsOf(path, readDocument(path)), name, 'check' in claim ? claim : { check: claim })
    })
  }
}

describe('the pairing of samples and checks', () => {
  const page = ['# A', '```ts', '1', '```', '```sh', '# no heading', '```', '```js', '2', '```'].join('\n')
  const check = async (): Promise<void> => {}

  it.each<[Claims[string], string]>([
    [{ A: check }, '"A (2)": nothing runs this sample'],
    [{ A: check, 'A (2)': { exception: 'Needs Jest.' }, B: check }, '"B": has a check, but no sample'],
    [{ A: check, 'A (2)': { exception: ' ' } }, 'needs a reason'],
    [{ A: check, 'A (2)': { runBy: 'tour.test.ts' } }, 'runs only samples with the mark'],
  ])('%j -> %s', (given, problem) => {
    expect(problemsOfClaims('page.md', page, given)).toEqual([expect.stringContaining(problem)])
  })

  it.each([
    ["throw new Error('broken')", 'broken'],
    ['export function unused() {}', 'each exported function'],
  ])('a check that overlooks `%s` -> fails', async (text, problem) => {
    const checked = runCheck(new Map([['A', text]]), 'A', {
      check: ({ start }) => start().ended.catch(() => {}),
    })
    await expect(checked).rejects.toThrow(problem)
  })
})
