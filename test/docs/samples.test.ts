// Checks every code sample of the documents and of the TSDoc comments, and reports problems by file and line.
import { describe, expect, it } from 'vitest'
import { documentPaths, readDocument } from './documents.ts'
import { type Sample, samplesOfAllSources, samplesOfDocument } from './samples/sample.ts'
import { problemsOfPrograms } from './samples/typescript.ts'

const samples = [
  ...documentPaths().flatMap((path) => samplesOfDocument(path, readDocument(path))),
  ...samplesOfAllSources(),
]

const inLanguages = (...languages: readonly string[]): readonly Sample[] =>
  samples.filter(({ language }) => languages.includes(language))

const page = (language: string, ...texts: readonly string[]): readonly Sample[] =>
  samplesOfDocument('page.md', texts.map((text) => `\`\`\`${language}\n${text}\n\`\`\``).join('\n'))

describe('samples: TypeScript and JavaScript', () => {
  it('every sample: compiles against the source', () => {
    const programs = inLanguages('ts', 'js')
    expect(programs.length).toBeGreaterThanOrEqual(10)
    expect(problemsOfPrograms(programs).join('\n')).toBe('')
  })

  it('a wrong type, or a global of the DOM in a sample for Node -> reported with its line', () => {
    const wrong = "import { createClient } from 'vltava/client'\ncreateClient({ bootstrap: 7 })"
    const disposing = "import { z } from 'zod'\nawait using a = { z, async [Symbol.asyncDispose]() {} }"
    expect(problemsOfPrograms(page('ts', wrong, 'console.log(status)', disposing, 'document.title'))).toEqual(
      [
        expect.stringMatching(/^page\.md:3: Type 'number' is not assignable/),
        "page.md:6: Cannot find name 'status'.",
      ],
    )
  })
})
