import type { Command } from 'commander';
import { ExitCode, paint, print, printJson } from '../../server/terminal/index.ts';
import { findingText, isHealthy } from '../findings.ts';
import { command, type Ends } from './frame.ts';

export function addMigrate(program: Command, ends: Ends): void {
  command(program, 'migrate', 'Check what of a Java broker carries over to Gantry.', {
    notes: 'A store needs no conversion. Nothing is changed, and the Java broker may be running.',
    failsIf: 'something does not carry over',
    examples: ['gantry migrate --check -c broker.conf', 'gantry migrate --check ~/store'],
  })
    .argument('[directory]', 'its store (default: storePathRootDir)')
    .option('--check', 'only check; this is all that the command does')
    .option('-c, --configFile <file>', 'its broker.conf')
    .action(async (directory: string | undefined, options: { configFile?: string; json?: boolean }) => {
      const { checkMigration } = await import('../migration/migration-check.ts');
      const { carriesOver, findings, settings } = await checkMigration(directory, options);
      const { brokerCommand, UNSEEN_OPTIONS } = await import('../migration/jvm-check.ts');
      const ready = isHealthy(findings);
      if (!ready) ends(ExitCode.FAILED);
      if (options.json) return printJson({ ready, carriesOver, findings, settings, unchecked: [UNSEEN_OPTIONS] });
      if (carriesOver.length > 0) print([paint('bold', 'Carries over'), ...carriesOver].join('\n  '));
      if (findings.length > 0) print([paint('bold', 'To look at'), ...findings.map(findingText)].join('\n'));
      print(UNSEEN_OPTIONS);
      const next = `stop the Java broker, and run "${brokerCommand(process.env)}" with the same settings`;
      print(ready ? `Ready: ${next}.` : 'Not ready.');
    });
}
