// The code samples of the documents and of the TSDoc comments in the source.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'
import { readDocument } from '../documents.ts'
import { type CodeBlock, codeBlocks } from '../markdown.ts'

export interface Sample extends CodeBlock {
  /** The document or source file that holds it. */
  readonly path: string
}

/** @param offset the line within the sample, from 0; -1 is the opening fence. */
export function problemAt({ path, line }: Sample, offset: number, message: string): string {
  return `${path}:${line + 1 + offset}: ${message}`
}

export function samplesOfDocument(path: string, text: string): readonly Sample[] {
  return codeBlocks(text).map((block) => ({ ...block, path }))
}

/** An `@example` without a fenced block is returned without a language, which no check accepts. */
export function samplesOfSource(path: string, text: string): readonly Sample[] {
  if (!text.includes('@example')) return []
  const lines = text.split('\n').map((line) => /^\s*\/?\*+ ?(.*)$/.exec(line)?.[1] ?? '')
  const unfenced = lines.flatMap((line, i) =>
    line.includes('@example') && !lines.slice(i + 1, i + 5).some((next) => next.startsWith('```'))
      ? [{ path, language: '', text: line, mark: null, line: i + 1 }]
      : [],
  )
  return [...samplesOfDocument(path, lines.join('\n')), ...unfenced]
}

export function samplesOfAllSources(): readonly Sample[] {
  return readdirSync(join(REPOSITORY_ROOT, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => `src/${path.replaceAll('\\', '/')}`)
    .flatMap((path) => samplesOfSource(path, readDocument(path)))
}
