#include "controller/restart/reconciler.h"

const struct reconciler restart_reconciler = {0};
