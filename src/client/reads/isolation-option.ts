import { ISOLATION_LEVELS } from '../../model/transactions/transaction.ts'
import { choiceOption } from '../common/options.ts'

export const ISOLATION_OPTION = choiceOption(ISOLATION_LEVELS, 'read_committed')
