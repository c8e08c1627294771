import { holdScope } from '../hold-scope.js'

holdScope('web', 3)
