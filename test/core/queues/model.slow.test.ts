// The quick file runs only the first cases.
import { it } from 'vitest'
import { checkAgainstModel } from './model-property.ts'

it('any deliveries, acknowledgements, cancellations, expiries and failovers -> each record is in the state of the model', () =>
  checkAgainstModel(100))
