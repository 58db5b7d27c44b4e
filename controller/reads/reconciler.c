#include "controller/reads/reconciler.h"

const struct reconciler reads_reconciler = {0};
