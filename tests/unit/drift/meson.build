test('drift', executable('test_drift', 'test_drift.c', dependencies: [drift_dep, cmocka]), suite: 'unit')
