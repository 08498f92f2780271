import { expect, it, onTestFinished } from 'vitest'
import { SimulationError } from '../../src/testing/scenario/simulation-error.ts'
import { expectGeneratedPage, readDocument } from '../docs/documents.ts'
import { codeBlocks } from '../docs/markdown.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { bookkeeper, runScript, SIMULATION_GUIDE } from './guide-scripts.ts'

/** Any change of timing changes the seed, the time and the balance. */
const withoutNumbers = (text: string): string => text.replaceAll(/\d[\d.]*/g, 'N')

it('the bookkeeper: fails under a seed, with the message that the guide shows', async () => {
  const directory = makeDirectory('guide')
  onTestFinished(() => removeDirectory(directory))
  const error = await runScript(directory, 'bookkeeper', bookkeeper.text).catch((thrown: unknown) => thrown)
  expect(error).toBeInstanceOf(SimulationError)
  const { message, cause } = error as SimulationError
  expect(cause).toMatchObject({ name: 'AssertionError', expected: 500 })
  const summary = message.split('\nwhat happened last')[0]!.trim()
  const guide = readDocument(SIMULATION_GUIDE)
  const shown = codeBlocks(guide)
    .find(({ mark }) => mark === 'what the script says')!
    .text.trim()
  const isCurrent = withoutNumbers(shown) === withoutNumbers(summary)
  expectGeneratedPage(SIMULATION_GUIDE, isCurrent ? guide : guide.replace(shown, () => summary))
})
