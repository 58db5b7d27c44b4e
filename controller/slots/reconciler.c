#include "controller/slots/reconciler.h"

const struct reconciler slots_reconciler = {0};
