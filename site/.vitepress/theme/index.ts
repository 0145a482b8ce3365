import { useData } from 'vitepress';
import DefaultTheme from 'vitepress/theme';
import { onMounted, watchEffect } from 'vue';
import './style.css';

export default {
  extends: DefaultTheme,
  // Both languages share one site and one search, so the language is set for each page. It chooses the glyphs.
  setup() {
    const { page } = useData();
    onMounted(() => {
      watchEffect(() => {
        document.documentElement.lang = /zh-CN|\/zh\//.test(page.value.relativePath) ? 'zh-CN' : 'en';
      });
    });
  },
};
