// The ranges of a share partition against one entry for each record.
import { it } from 'vitest'
import { checkAgainstModel } from './model-property.ts'

it('Q-11: any deliveries, acknowledgements, cancellations, expiries and failovers -> each record is in the state of the model', () =>
  checkAgainstModel(25))
