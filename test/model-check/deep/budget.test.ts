import { holdScope } from '../hold-scope.js'

holdScope('budget', 3)
